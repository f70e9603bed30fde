/**
 * Reads the stored data of many jobs in one round trip. Corrupt values are reported in `problems` instead of being
 * thrown.
 */
import type { RedisPort } from '../../../../redis/base/port.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import type { JobKeys } from '../format/keys.ts';
import { mergeMeta, readMeta, type JobMeta } from '../format/meta.ts';
import { readRecord, type JobRecord } from '../format/record.ts';
import { READ, type ReadLimits } from './scripts.ts';

/** The stored data of one job, not including the state of its task. */
export interface StoredJob {
  readonly id: string;
  /**
   * The job's description and timestamps: `job:meta:<id>` merged with the older `job_meta:<id>`. Null if neither
   * exists.
   */
  readonly meta: JobMeta | null;
  readonly record: JobRecord | null;
  readonly isFlagged: boolean;
  /** Value of the additional key that the caller asked to read with the job. */
  readonly further: Buffer | null;
  /** The job's keys that could not be read, each with its error message. */
  readonly problems: readonly { readonly key: string; readonly message: string }[];
}

/** A job that was read with a size limit. */
export interface SizedJob extends StoredJob {
  /** Full size of `further` in bytes if it was truncated, otherwise null. */
  readonly furtherBytes: number | null;
  /** Number of bytes that were read for this job. */
  readonly bytes: number;
}

export interface ReadOptions {
  /** Returns the name of an additional string key to read with each job. */
  readonly extraKey?: ((id: string) => string) | undefined;
  /** Size limits. Reading stops when the total is reached, but at least one job is always read. */
  readonly limits?: ReadLimits;
}

type Row = Awaited<ReturnType<typeof READ.run>>[number];

export async function readJobs(
  { redis, keys }: { readonly redis: RedisPort; readonly keys: JobKeys },
  ids: readonly string[],
  { extraKey = (id) => keys.pause(id), limits = { maxExtraBytes: 0, total: 0 } }: ReadOptions = {},
): Promise<SizedJob[]> {
  const rows = await READ.run(redis, keys, ids, extraKey, limits);
  return rows.map((row, i) => parseJob(keys, ids[i] as string, row));
}

function parseJob(keys: JobKeys, id: string, { strings, record }: Row): SizedJob {
  const { meta, legacyMeta: legacy, flag, further, furtherBytes } = strings;
  const { newer, older, problems } = readMetas(keys, id, strings);
  if (typeof record === 'string') problems.push({ key: keys.record(id), message: record });
  return {
    id,
    meta: newer === null && older === null ? null : mergeMeta(newer, older),
    record: typeof record === 'string' ? null : readRecord(record),
    isFlagged: flag === '1',
    further,
    furtherBytes,
    bytes: [meta, legacy, further].reduce((sum, text) => sum + (text?.length ?? 0), 0),
    problems,
  };
}

/** Parses `job:meta:<id>` and the older `job_meta:<id>`. One that is missing or unreadable is null. */
export function readMetas(
  keys: JobKeys,
  id: string,
  texts: Readonly<Record<'meta' | 'legacyMeta', Buffer | string | null>>,
): { newer: JobMeta | null; older: JobMeta | null; problems: { key: string; message: string }[] } {
  const problems: { key: string; message: string }[] = [];
  const read = (key: string, text: Buffer | string | null): JobMeta | null => {
    try {
      return readMeta(key, text?.toString() ?? null);
    } catch (error) {
      problems.push({ key, message: errorMessage(error) });
      return null;
    }
  };
  return { newer: read(keys.meta(id), texts.meta), older: read(keys.legacyMeta(id), texts.legacyMeta), problems };
}
