/** A job as this process last read or wrote it. A transition compares it with Redis instead of reading first. */
import type { JobKeys } from '../format/keys.ts';
import { FIELD, readRecord, RECORD_FIELDS } from '../format/record.ts';
import { readMetas, type StoredJob } from './stored-job.ts';
import { mergeMeta, type JobMeta } from '../format/meta.ts';
import type { MetaTexts, SnapshotReply } from './transition-scripts.ts';

export interface KnownJob extends MetaTexts {
  /**
   * The meta that this process has written. It is left out if it shares objects with the message, because the handler
   * may change those.
   */
  readonly written?: JobMeta | undefined;
  readonly startedAt: string | null;
  /** True if the record has a message, and not that of a call that has ended. */
  readonly hasMessage: boolean;
  /** The job's carrier as it is stored (../format/carrier.ts). Set only by a read. */
  readonly carrier?: string | undefined;
}

/** A job of which nothing is stored. It is also the first guess about a job that was not read. */
export const NEW_JOB: KnownJob = { meta: null, legacyMeta: null, startedAt: null, hasMessage: false };

export interface JobSnapshot {
  readonly stored: StoredJob;
  readonly known: KnownJob;
  /** All fields of the record, except for the value of its message. */
  readonly fields: ReadonlyMap<string, string | undefined>;
}

export function parseSnapshot(keys: JobKeys, id: string, found: SnapshotReply): JobSnapshot {
  const { newer, older, problems } = readMetas(keys, id, found);
  const fields = new Map<string, string | undefined>();
  const pairs = found.record;
  if (typeof pairs === 'string') problems.push({ key: keys.record(id), message: pairs });
  else for (let at = 0; at < pairs.length; at += 2) fields.set(pairs[at] as string, pairs[at + 1]);
  const record = readRecord(RECORD_FIELDS.map((field) => fields.get(field) ?? null));
  const meta = newer === null && older === null ? null : mergeMeta(newer, older);
  return {
    stored: { id, meta, record, isFlagged: found.flag === '1', further: null, problems },
    fields,
    known: {
      meta: found.meta,
      legacyMeta: found.legacyMeta,
      startedAt: record?.startedAt ?? null,
      hasMessage: (fields.has(FIELD.message) || fields.has(FIELD.packedMessage)) && !fields.has(FIELD.hasEnded),
      carrier: fields.get(FIELD.carrier),
    },
  };
}
