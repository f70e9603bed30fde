/**
 * Converts values to and from plain JSON. celery-node only calls `JSON.stringify` and `JSON.parse`, so its programs send
 * a Date as text, and read Python's typed values as `{ __type__, __value__ }`. With another serializer, which celery-node
 * lacks, values stay as they are.
 */
import { EncodeError } from '../errors.ts';
import { encodeTyped } from '../protocol/serializers/json-types.ts';
import { errorMessage } from '../util/values/error-message.ts';
import { isPlainObject } from '../util/values/objects.ts';

/** Returns a value as celery-node would send it. @throws EncodeError for a cycle or a bigint */
export function toPlainJson<Value>(value: Value, serializer: string): Value {
  if (serializer !== 'json') return value;
  try {
    // Inside a list, undefined becomes null.
    return (JSON.parse(JSON.stringify([value])) as [Value])[0];
  } catch (cause) {
    throw new EncodeError(`cannot encode the value as JSON: ${errorMessage(cause)}`, { cause });
  }
}

/** Returns a decoded value as celery-node would have read it. */
export function fromPlainJson<Value>(value: Value, serializer: string): Value {
  return serializer === 'json' ? (untyped(value) as Value) : value;
}

function untyped(value: unknown): unknown {
  // A number such as 1.7e18 is written without an exponent, and would otherwise come back as a bigint.
  if (typeof value === 'bigint') return Number(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(untyped);
  if (isPlainObject(value)) return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, untyped(item)]));
  const typed = encodeTyped(value);
  return typed === null ? value : { __type__: typed.type, __value__: typed.value };
}
