/**
 * Typed wrappers for the Lua scripts of jobs. Each script is documented in its `.lua` file. All keys are in the result
 * backend.
 */
import type { RedisArgument } from '../../../../redis/base/port.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineScript } from '../../../../redis/scripting/script.ts';
import { ttlAfter, type JobKeys } from '../format/keys.ts';
import { RECORD_FIELDS } from '../format/record.ts';
import type { JobStatus } from '../format/status.ts';

/** Size limits for one read, in bytes. 0 means no limit. */
export interface ReadLimits {
  /**
   * Maximum size of the additional string key (such as the task's result) that the caller reads with each job. If its
   * value is larger, only the first bytes are returned.
   */
  readonly maxExtraBytes: number;
  readonly total: number;
}

const optionalBytes = reply.optional(reply.bytes);

export const READ = defineScript({
  file: 'features/jobs/store/lua/job-read.lua',
  call: (keys: JobKeys, ids: readonly string[], extraKey: (id: string) => string, limits: ReadLimits) => ({
    keys: ids.flatMap((id) => [keys.meta(id), keys.legacyMeta(id), keys.pause(id), keys.record(id), extraKey(id)]),
    args: [limits.maxExtraBytes, limits.total, ...RECORD_FIELDS],
  }),
  binary: true,
  reply: reply.rows({
    strings: reply.record({
      meta: optionalBytes,
      legacyMeta: optionalBytes,
      flag: reply.optional(reply.text),
      further: optionalBytes,
      furtherBytes: reply.optional(reply.integer),
    }),
    /** The values of RECORD_FIELDS, or Redis' error message. */
    record: (found) => (Array.isArray(found) ? reply.list(reply.optional(reply.text))(found) : reply.text(found)),
  }),
});

/** A job that does not exist yet, in the form in which it is stored. */
export interface NewJob {
  readonly entry: IndexEntry;
  readonly meta: string;
  readonly seconds: number;
  /** The fields and values of its record. */
  readonly fields: readonly RedisArgument[];
}

/** Returns the arguments of lua/create-job.lua. */
export function createArguments({ entry, meta, seconds, fields }: NewJob): RedisArgument[] {
  return [meta, seconds, ...indexArguments(entry), ...fields];
}

/** Creates a job. Returns false if the job already exists. */
export const CREATE = defineScript({
  file: 'features/jobs/store/lua/job-create.lua',
  call: (keys: JobKeys, job: NewJob) => ({
    keys: [keys.meta(job.entry.id), keys.record(job.entry.id), keys.indexPrefix],
    args: createArguments(job),
  }),
  reply: reply.flag,
});

export const SET_FIELDS = defineScript({
  file: 'features/jobs/store/lua/job-set-fields.lua',
  call: (keys: JobKeys, id: string, fields: readonly string[]) => ({
    keys: [keys.record(id)],
    args: [keys.settings.metaSeconds, ...fields],
  }),
  reply: reply.ignored,
});

export const EXTEND_TTL = defineScript({
  file: 'features/jobs/store/lua/job-extend-ttl.lua',
  call: (keys: JobKeys, id: string, timeMs: number) => ({
    keys: [keys.checkpoint(id), keys.results(id), keys.meta(id), keys.record(id), keys.pause(id), keys.log(id)],
    args: [ttlAfter(timeMs, keys.settings.metaSeconds), ttlAfter(timeMs, keys.settings.checkpointSeconds)],
  }),
  reply: reply.ignored,
});

export interface WaitRequest {
  /** The `WaitingRecord` as JSON. */
  readonly text: string;
  /** The worker process whose run has ended, or '' if no run has. */
  readonly instance: string;
  /** When the job's message is due, in Unix milliseconds. */
  readonly dueMs: number;
  readonly state: { readonly key: string; readonly seconds: number };
}

export const WAIT = defineScript({
  file: 'features/jobs/store/lua/job-wait.lua',
  call: (keys: JobKeys, id: string, { text, instance, dueMs, state }: WaitRequest) => ({
    keys: [
      keys.record(id),
      keys.checkpoint(id),
      keys.results(id),
      state.key,
      keys.indexPrefix,
      keys.meta(id),
      keys.pause(id),
      keys.log(id),
    ],
    args: [
      text,
      instance,
      ...[keys.settings.metaSeconds, keys.settings.checkpointSeconds, state.seconds].map((seconds) =>
        ttlAfter(dueMs, seconds),
      ),
      id,
    ],
  }),
  reply: reply.ignored,
});

/** The attributes by which a job is indexed. */
export interface IndexEntry {
  readonly id: string;
  readonly createdMs: number;
  readonly status: JobStatus;
  readonly jobType: string | null;
  readonly userId: string | null;
  readonly taskName: string | null;
  /** True if the job was canceled, but its worker has not yet recorded that it stopped. @defaultValue false */
  readonly isStopping?: boolean;
}

/** Returns the arguments of lua/index-job.lua. */
export function indexArguments(entry: IndexEntry): RedisArgument[] {
  const { id, createdMs, status, jobType, userId, taskName, isStopping } = entry;
  return [id, createdMs, status, jobType ?? '', userId ?? '', taskName ?? '', isStopping === true ? '1' : ''];
}

export const INDEX = defineScript({
  file: 'features/jobs/store/lua/job-index.lua',
  call: (keys: JobKeys, entries: readonly IndexEntry[]) => ({
    keys: [keys.indexPrefix],
    args: entries.flatMap(indexArguments),
  }),
  reply: reply.ignored,
});

export interface IndexCursor {
  readonly id: string;
  /** The job's creation time in Unix milliseconds, as Redis returned it. */
  readonly score: string;
}

export interface IndexWalk {
  /** The page starts after this cursor. If the cursor has no id, the page starts below its score. */
  readonly after: IndexCursor;
  /** Earliest creation time to include, in Unix milliseconds. @defaultValue no limit */
  readonly minScore?: number;
  readonly pageSize: number;
  /** Maximum number of ids to examine. This bounds the time for which the script blocks other Redis clients. */
  readonly maxScanned: number;
}

const cursors = reply.rows<IndexCursor>({ id: reply.text, score: reply.text });

export const PAGE = defineScript({
  file: 'features/jobs/store/lua/job-page.lua',
  call: (sets: readonly string[], { after, minScore, pageSize, maxScanned }: IndexWalk) => ({
    keys: sets,
    args: [after.score, after.id, minScore ?? '-inf', pageSize, maxScanned],
  }),
  reply: reply.record({ found: cursors, last: (last) => cursors(last)[0] ?? null }),
});

export const FORGET = defineScript({
  file: 'features/jobs/store/lua/job-forget.lua',
  call: (sets: readonly string[], ids: readonly string[]) => ({ keys: sets, args: ids }),
  reply: reply.ignored,
});

export const READ_VALUES = defineScript({
  file: 'features/jobs/store/lua/job-read-values.lua',
  call: (keys: readonly string[]) => ({ keys }),
  binary: true,
  reply: reply.list(reply.record({ kind: reply.text, restMs: reply.integer, items: reply.list(reply.bytes) })),
});

export interface ImportedValue {
  readonly key: string;
  readonly kind: string;
  readonly expiresAtMs: number | null;
  readonly items: readonly RedisArgument[];
}

/** Writes the keys of an imported job. Returns false if any of its own keys already exists. */
export const WRITE_VALUES = defineScript({
  file: 'features/jobs/store/lua/job-write-values.lua',
  call: (ownKeys: readonly string[], values: readonly ImportedValue[]) => ({
    keys: [...ownKeys, ...values.map(({ key }) => key)],
    args: [
      ownKeys.length,
      ...values.flatMap(({ kind, expiresAtMs, items }) => [kind, expiresAtMs ?? '', items.length, ...items]),
    ],
  }),
  reply: reply.flag,
});
