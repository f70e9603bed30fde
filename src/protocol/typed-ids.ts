/**
 * Tracks task ids that a Python client sent as UUID objects, as in `apply_async(task_id=order.uuid)`. celeriac uses
 * string ids internally. However, the waiting client compares the id in the result with its own, and in Python a UUID
 * never equals its string. Such ids are therefore written back as UUIDs.
 */
import { Uuid } from './values/typed-values.ts';
import { globalSingleton } from '../util/values/global-singleton.ts';

/**
 * Maximum number of UUID ids to remember, somewhat more than the tasks that one process has running or waiting. The
 * oldest are evicted first. An evicted id is written back as a string, which only affects a Python client that is still
 * waiting for that result.
 */
const MAX_TRACKED_IDS = 100_000;

const uuidIds = globalSingleton('uuidIds', () => new Set<string>());

/** Converts a UUID id to a string. Any other value is returned unchanged for the caller to validate. */
export function idString(value: unknown): unknown {
  return value instanceof Uuid ? value.toString() : value;
}

/** Converts a UUID id to a string like `idString`, and remembers it so that `idToWrite` can restore its type. */
export function receivedId(value: unknown): unknown {
  if (!(value instanceof Uuid)) return value;
  const id = value.toString();
  uuidIds.delete(id);
  uuidIds.add(id);
  if (uuidIds.size > MAX_TRACKED_IDS) uuidIds.delete(uuidIds.values().next().value as string);
  return id;
}

/** Returns the id as a `Uuid` if it was received as one, and as a string otherwise. */
export function idToWrite(id: string): string | Uuid {
  return uuidIds.size > 0 && uuidIds.has(id) ? new Uuid(id) : id;
}
