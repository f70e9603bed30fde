/** Reads the stored data of many jobs in one round trip. A damaged value is reported in `problems`, not thrown. */
import type { RedisPort } from '../redis/base/port.ts';
import type { JobKeys } from './keys.ts';
import { mergeMeta, readMeta, type JobMeta } from './meta.ts';
import { readRecord, type JobRecord } from './record.ts';
import { READ, type Room } from './scripts.ts';

/** What is stored of one job, its task's state apart. */
export interface StoredJob {
  readonly id: string;
  /** The meta merged with the legacy meta; null if neither exists. */
  readonly meta: JobMeta | null;
  readonly record: JobRecord | null;
  readonly isFlagged: boolean;
  /** The value of the further key. */
  readonly further: Buffer | null;
  /** The keys that cannot be read, and why. */
  readonly problems: readonly { readonly key: string; readonly message: string }[];
}

/** A job that was read with a limit on bytes. */
export interface SizedJob extends StoredJob {
  /** How long the further text is, where only its head is here. */
  readonly furtherBytes: number | null;
  /** The size of what was read. */
  readonly bytes: number;
}

export interface ReadOptions {
  /** Names a string key that is read along with each job. */
  readonly furtherKey?: ((id: string) => string) | undefined;
  /** Then as many of the first jobs are read as fit, but one at least. */
  readonly room?: Room;
}

type Row = Awaited<ReturnType<typeof READ.run>>[number];

export async function readJobs(
  { redis, keys }: { readonly redis: RedisPort; readonly keys: JobKeys },
  ids: readonly string[],
  { furtherKey = (id) => keys.pause(id), room = { longest: 0, total: 0 } }: ReadOptions = {},
): Promise<SizedJob[]> {
  const rows = await READ.run(redis, keys, ids, furtherKey, room);
  return rows.map((row, i) => jobIn(keys, ids[i] as string, row));
}

function jobIn(keys: JobKeys, id: string, { strings, record }: Row): SizedJob {
  const { meta, legacyMeta: legacy, flag, further, furtherBytes } = strings;
  const problems: { key: string; message: string }[] = [];
  const read = (key: string, text: Buffer | null): JobMeta | null => {
    try {
      return readMeta(key, textOf(text));
    } catch (error) {
      problems.push({ key, message: error instanceof Error ? error.message : String(error) });
      return null;
    }
  };
  const [newer, older] = [read(keys.meta(id), meta), read(keys.legacyMeta(id), legacy)];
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

export function textOf(bytes: Buffer | null | undefined): string | null {
  return bytes?.toString() ?? null;
}
