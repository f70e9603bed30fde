/**
 * Reads and writes a job's meta, the JSON with its description, status and timestamps: `job:meta:<id>` in the format of
 * current Python job managers, and `job_meta:<id>` in the format of older ones. Other programs own some of the fields,
 * so unknown fields are written back unchanged.
 */
import { DecodeError } from '../../../../errors.ts';
import { isoformat, parseIso8601 } from '../../../../protocol/values/iso8601.ts';
import { Uuid } from '../../../../protocol/values/typed-values.ts';
import { dumps, loads } from '../../../../protocol/serializers/json.ts';
import { textOrNull } from '../../../../util/values/text-or-null.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import { readStatus } from './status.ts';

/** A job's meta, with the field names of the stored JSON. Times are ISO 8601 strings in UTC. */
export interface JobMeta {
  readonly task_name?: string | null;
  readonly created_at?: string | null;
  readonly started_at?: string | null;
  readonly completed_at?: string | null;
  /** Arbitrary data that the job's creator stores with the job. */
  readonly metadata?: Readonly<Record<string, unknown>>;
  readonly status?: string | null;
  readonly job_type?: string | null;
  readonly user_id?: string | null;
  /** Id of the earlier job that this job resumes. */
  readonly original_job_id?: string | null;
  readonly resumed_from?: string | null;
  readonly resumed_at?: string | null;
  /** Set by older Python managers to mark a job as paused. */
  readonly paused?: boolean;
  readonly paused_at?: string | null;
  /** Id of the new job that resumed this job. */
  readonly resumed_as?: string | null;
  /**
   * True if the meta is only a tombstone. The job was canceled and deleted, and a worker that receives its message must
   * not start it.
   */
  readonly forgotten?: boolean;
  /** With the status `cancelled`: true if a message has expired, and the job was not cancelled. A later call then runs. */
  readonly expired?: boolean;
  readonly [further: string]: unknown;
}

/** Returns true if no message with the job's id may start. */
export function isCancelled(meta: JobMeta | null): boolean {
  return readStatus(meta?.status) === 'cancelled' && meta?.expired !== true;
}

/** Returns the meta from which any change of the status must start. */
export function withoutExpiry(meta: JobMeta): JobMeta {
  if (meta.expired !== true) return meta;
  const { expired: _, ...rest } = meta;
  return rest;
}

export function hasExpired(meta: JobMeta | null): boolean {
  return meta?.expired === true && readStatus(meta.status) === 'cancelled';
}

/** Parses a stored meta. Returns null if nothing is stored. @throws DecodeError if the value is not a JSON object */
export function readMeta(key: string, text: string | null): JobMeta | null {
  if (text === null) return null;
  let value: unknown;
  try {
    value = loads(text);
  } catch (cause) {
    throw new DecodeError(`${key} holds no JSON`, { cause });
  }
  if (!isObjectNotArray(value)) throw new DecodeError(`${key} holds no JSON object`);
  return value;
}

/** Returns null for a corrupt meta, which the job manager and the worker report. */
export function metaIfValid(text: string | null): JobMeta | null {
  return tryOr(() => readMeta('', text), null);
}

export function writeMeta(meta: JobMeta): string {
  return dumps(meta);
}

/**
 * Merges `job:meta:<id>` with the older format `job_meta:<id>`, whose fields have lower priority. Older Python managers
 * store the job's user and the id of the job that it resumes inside `metadata`, so those are copied to the top level.
 */
export function mergeMeta(meta: JobMeta | null, legacy: JobMeta | null): JobMeta {
  const merged: JobMeta = { ...legacy, ...meta };
  const metadata = { ...metadataOf(legacy), ...metadataOf(meta) };
  const original =
    textOrNull(merged.original_job_id) ??
    textOrNull(merged.resumed_from) ??
    textOrNull(metadata['resumed_from']) ??
    textOrNull(metadata['original_job_id']);
  return {
    ...merged,
    ...normalizeTimes(merged),
    metadata,
    user_id: userOf(merged.user_id) ?? userOf(metadata['user_id']),
    job_type: textOrNull(merged.job_type) ?? textOrNull(metadata['job_type']),
    original_job_id: original,
    resumed_from: textOrNull(merged.resumed_from) ?? textOrNull(metadata['resumed_from']),
    resumed_at: toUtc(textOrNull(merged.resumed_at) ?? textOrNull(metadata['resumed_at'])),
  };
}

const TIMES = ['created_at', 'started_at', 'completed_at', 'paused_at'] as const;

/**
 * Returns the meta's timestamps with an explicit UTC offset. Python job managers write UTC times without a time zone.
 */
function normalizeTimes(meta: JobMeta): Partial<Record<(typeof TIMES)[number], string | null>> {
  return Object.fromEntries(TIMES.flatMap((name) => (meta[name] == null ? [] : [[name, toUtc(meta[name])]])));
}

function toUtc(text: string | null): string | null {
  const time = text === null ? null : parseIso8601(text);
  return time === null ? text : isoformat(time.epochMs);
}

function metadataOf(meta: JobMeta | null): Readonly<Record<string, unknown>> {
  return isObjectNotArray(meta?.metadata) ? meta.metadata : {};
}

/**
 * Converts a user id to a string, or returns null if there is none. Python applications also use numeric ids, some
 * larger than 2^53, and UUIDs.
 */
export function userOf(value: unknown): string | null {
  const isId = typeof value === 'number' || typeof value === 'bigint' || value instanceof Uuid;
  return isId ? String(value) : textOrNull(value);
}

/** Returns the current time in the format of Python's `datetime.now(timezone.utc).isoformat()`. */
export function nowIso(): string {
  return isoformat(Date.now());
}

/** The form of `nowIso`. */
const OWN_TIMESTAMP = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}000\+00:00$/u;
/** Each transition parses the job's `created_at`, and the jobs of a busy worker share their milliseconds. */
let latest = { text: '', ms: null as number | null };

/** Parses a timestamp from a job's meta to Unix milliseconds. A timestamp without an offset is read as UTC. */
export function parseTimestamp(text: unknown): number | null {
  if (typeof text !== 'string') return null;
  if (text !== latest.text)
    latest = { text, ms: (OWN_TIMESTAMP.test(text) && Date.parse(text)) || (parseIso8601(text)?.epochMs ?? null) };
  return latest.ms;
}
