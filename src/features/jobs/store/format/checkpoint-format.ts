/**
 * Serializes checkpoints (a job's saved progress) in the format of existing Python job managers: a JSON object with
 * `task_name`, `timestamp` (Unix seconds) and `data`. The reader also accepts an ISO 8601 timestamp, and the format
 * `{task_id, task_name, checkpoint_data, created_at, expires_at}`.
 */
import { DecodeError } from '../../../../errors.ts';
import { isoformat, parseIso8601 } from '../../../../protocol/values/iso8601.ts';
import { dumps, loads } from '../../../../protocol/serializers/json.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';

/** Serializes a checkpoint. @throws EncodeError if `data` is not serializable */
export function writeCheckpoint(taskName: string, data: unknown): string {
  return dumps({ task_name: taskName, timestamp: Date.now() / 1000, data: data ?? null });
}

/** Returns true for the placeholder that a job without data has, because Python's job managers require a checkpoint. */
export function isEmptyCheckpoint(text: string): boolean {
  return text.endsWith('"data": null}');
}

/**
 * Returns the data of a stored checkpoint in any supported format, or null if its `expires_at` has passed.
 *
 * @throws DecodeError if the value is not a valid checkpoint. Silently starting over would repeat completed work.
 */
export function readCheckpoint(key: string, text: string): unknown {
  const fields = parseFields(key, text);
  if (hasPassed(fields['expires_at'])) return null;
  if (Object.hasOwn(fields, 'data')) return fields['data'];
  if (Object.hasOwn(fields, 'checkpoint_data')) return fields['checkpoint_data'];
  throw invalidCheckpoint(key, 'it has neither "data" nor "checkpoint_data"');
}

/**
 * Returns the time at which a checkpoint was saved (ISO 8601, UTC), or null if it has no valid timestamp.
 *
 * @throws DecodeError if the value is not a JSON object
 */
export function savedAtOf(key: string, text: string): string | null {
  const { timestamp, created_at: createdAt } = parseFields(key, text);
  const savedMs = epochMsOf(timestamp ?? createdAt);
  return savedMs === null || !(savedMs > 0 && savedMs < MAX_TIMESTAMP_MS) ? null : isoformat(savedMs);
}

/** Upper bound of Python's `datetime`, which ends with the year 9999. */
const MAX_TIMESTAMP_MS = Date.UTC(10_000, 0);

function parseFields(key: string, text: string): Readonly<Record<string, unknown>> {
  const stored = parse(key, text);
  if (!isObjectNotArray(stored)) throw invalidCheckpoint(key, 'it is not an object');
  return stored;
}

function parse(key: string, text: string): unknown {
  try {
    return loads(text);
  } catch (error) {
    throw invalidCheckpoint(key, 'it is not valid JSON', error);
  }
}

function invalidCheckpoint(key: string, why: string, cause?: unknown): DecodeError {
  return new DecodeError(`${key} holds no checkpoint: ${why}; delete the key to start over`, { cause });
}

function hasPassed(time: unknown): boolean {
  return (epochMsOf(time) ?? Infinity) < Date.now();
}

/** Converts Unix seconds or an ISO 8601 string to Unix milliseconds. Returns null for any other value. */
function epochMsOf(time: unknown): number | null {
  if (typeof time === 'number') return time * 1000;
  return typeof time === 'string' ? (parseIso8601(time)?.epochMs ?? null) : null;
}
