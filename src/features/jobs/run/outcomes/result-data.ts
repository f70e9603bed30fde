/** Takes the data out of a step's result that also has functions, or the internals of a database driver. */
import { types } from 'node:util';
import { encodeTyped } from '../../../../protocol/serializers/json-types.ts';
import { assertEncodable } from '../../../../protocol/values/encodable.ts';

/** Occurs in the JSON of a column of mysql2. Each column refers to the whole network packet, of up to 64 KiB. */
export const SIGN_OF_INTERNALS = '"_buf": {';

/**
 * Returns a copy without functions and internals, or the value itself if it has none. Other values that cannot be encoded
 * stay, so that the encoder refuses them.
 *
 * @throws TypeError for a stream or an unawaited query, which would pass for data without their functions
 */
export function dataOf(value: unknown, seen = new Map<object, unknown>()): unknown {
  if (typeof value !== 'object' || value === null || !isContainer(value)) return value;
  if (seen.has(value)) return seen.get(value);
  seen.set(value, value);
  if (hasMethod(value, 'pipe') || hasMethod(value, Symbol.asyncIterator))
    throw new TypeError('a stream is not serializable; read it inside the step');
  if (hasMethod(value, 'then')) throw new TypeError('a promise or query is not serializable (is an await missing?)');
  const entries: [unknown, unknown][] =
    Array.isArray(value) || types.isMap(value) ? [...value.entries()] : Object.entries(value);
  const isDriver = isFromDriver(value);
  const kept = entries.map(([key, item]) => {
    const isLeftOut = typeof item === 'function' || (isDriver && String(key).startsWith('_'));
    return [key, isLeftOut ? undefined : dataOf(item, seen)] as const;
  });
  if (kept.every(([, item], index) => Object.is(item, entries[index]?.[1]))) return value;
  const copy = Array.isArray(value) ? kept.map(([, item]) => item) : new Map(kept);
  seen.set(value, copy);
  return copy;
}

/** Returns true if the encoder stores an object's own items or properties, and they are data. */
function isContainer(value: object): boolean {
  if (Array.isArray(value) || types.isMap(value)) return true;
  // A connection or a child process is an event emitter.
  if (hasMethod(value, 'toJSON') || (hasMethod(value, 'emit') && !hasMethod(value, 'pipe'))) return false;
  try {
    assertEncodable(value);
    return encodeTyped(value) === null;
  } catch {
    return false;
  }
}

/** Returns true for a result of pg or a column of mysql2. In other objects, a name such as `_id` is data. */
function isFromDriver(value: object): boolean {
  return ('rowCount' in value && '_types' in value) || ('columnType' in value && '_buf' in value);
}

function hasMethod(value: object, name: string | symbol): boolean {
  return typeof Reflect.get(value, name) === 'function';
}
