/**
 * Rules that all serializers share: the nesting limit, the values that cannot be encoded, and the property path in
 * error messages. Encoders track the containers they are currently inside in an `ancestors` array, outermost first.
 */
import { types } from 'node:util';
import { EncodeError } from '../../errors.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { hidesData, noteIfEmptied } from './emptied.ts';
import { isTooLongInt, formatNumber } from './python-number.ts';

/** Maximum nesting depth of arrays and objects in a value. Python's recursion limit is not much higher. */
export const MAX_DEPTH = 512;

/** Decoders allow more, because an encoded value is put into a result, a chord's part, a step or the next task's body. */
export const MAX_READ_DEPTH = MAX_DEPTH + 8;

/**
 * Internal error that an encoder throws for an unsupported value. `toEncodeError` computes the property path
 * afterwards, so successful encoding does not pay for tracking it.
 */
export class Refusal extends Error {
  readonly value: unknown;
  constructor(message: string, value: unknown) {
    super(message);
    this.value = value;
  }
}

/**
 * Checks the depth limit and cycles, then pushes a container onto `ancestors`. The encoder must pop it when it has
 * finished the container.
 */
export function enterObject(value: object, ancestors: object[]): void {
  if (ancestors.length >= MAX_DEPTH) throw new Refusal(`it is nested more than ${MAX_DEPTH} levels deep`, value);
  if (ancestors.length > 0 && ancestors.includes(value)) throw new Refusal('it contains itself', value);
  ancestors.push(value);
}

/** Calls an encoder with an empty `ancestors` array. @throws EncodeError */
export function withAncestors<Encoded>(encode: (ancestors: object[]) => Encoded): Encoded {
  const ancestors: object[] = [];
  try {
    return encode(ancestors);
  } catch (error) {
    throw toEncodeError(error, ancestors);
  }
}

/** Converts an error thrown during encoding to an EncodeError that states which part of the value failed, and why. */
export function toEncodeError(error: unknown, ancestors: readonly object[]): EncodeError {
  const reason = errorMessage(error);
  const message = `cannot encode ${describePath(ancestors, error)}: ${reason}`;
  return error instanceof Refusal ? new EncodeError(message) : new EncodeError(message, { cause: error });
}

/**
 * Converts a Map key to a string. As in Python's json module, null, numbers and booleans use their JSON representation.
 */
export function mapKey(key: unknown): string {
  if (typeof key === 'string') return key;
  if (key === null || typeof key === 'boolean') return String(key);
  if (typeof key === 'number') return formatNumber(key);
  if (typeof key === 'bigint' && !isTooLongInt(key)) return key.toString();
  throw new Refusal(`a key of a Map must be a string, a number, a boolean or null, not ${describe(key)}`, key);
}

/**
 * Throws for objects that would silently be encoded as `{}` or lose their type, such as promises, sets and errors.
 * kombu rejects the Python equivalents too. Other objects that become `{}` are refused only inside `refuseEmptied`.
 * @param ignoresGetters - true if the caller sees to the getters that the object loses
 */
export function assertEncodable(value: object, ignoresGetters = false): void {
  if (Object.getPrototypeOf(value) === Object.prototype) return;
  if (types.isPromise(value)) throw new Refusal('a Promise is not serializable (is an await missing?)', value);
  if (types.isSet(value)) throw new Refusal('a Set is not serializable; convert it to an array', value);
  if (
    Error.isError(value) ||
    value instanceof Error ||
    types.isRegExp(value) ||
    types.isAnyArrayBuffer(value) ||
    ArrayBuffer.isView(value) ||
    types.isWeakMap(value) ||
    types.isWeakSet(value) ||
    types.isGeneratorObject(value)
  ) {
    throw new Refusal(`${describe(value)} is not serializable`, value);
  }
  if (refusesEmptied && hidesData(value)) {
    const advice = 'pass the data that you need from it, or give its class a toJSON() method';
    throw new Refusal(`${describe(value)} would arrive as {}; ${advice}`, value);
  }
  noteIfEmptied(value, ignoresGetters);
}

let refusesEmptied = false;

/** Returns the result of `encode`, which is synchronous. Its encoders refuse each object that would lose its data. */
export function refuseEmptied<Encoded>(encode: () => Encoded): Encoded {
  const outer = refusesEmptied;
  refusesEmptied = true;
  try {
    return encode();
  } finally {
    refusesEmptied = outer;
  }
}

/** Describes a value's type for an error message, such as `an object of type Foo` or `a function`. */
export function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`;
  const ctor = (value as { constructor?: unknown }).constructor;
  return `an object of type ${typeof ctor === 'function' ? ctor.name : 'unknown'}`;
}

/**
 * Returns the path of the value that failed, such as `value.args[0].callback`. A segment is shown as `?` if `toJSON()` or
 * a getter makes it impossible to determine.
 */
function describePath(ancestors: readonly object[], error: unknown): string {
  const trail: unknown[] = [...ancestors];
  if (error instanceof Refusal && error.value !== ancestors.at(-1)) trail.push(error.value);
  let path = 'value';
  for (let depth = 0; depth + 1 < trail.length && path.length < 200; depth += 1) {
    try {
      path += segmentTo(trail[depth] as object, trail[depth + 1]);
    } catch {
      path += '.?'; // a getter threw, so the name of this segment is unknown
    }
  }
  return path;
}

function segmentTo(parent: object, child: unknown): string {
  if (Array.isArray(parent) || types.isSet(parent)) return `[${[...(parent as Iterable<unknown>)].indexOf(child)}]`;
  const entries: Iterable<[unknown, unknown]> = types.isMap(parent) ? parent : Object.entries(parent);
  for (const [key, item] of entries) {
    if (item !== child) continue;
    return typeof key === 'string' && /^[A-Za-z_]\w*$/.test(key) ? `.${key}` : `[${JSON.stringify(String(key))}]`;
  }
  return '.?';
}
