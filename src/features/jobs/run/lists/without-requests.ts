/** Leaves the requests of HTTP clients out of a value that a job stores, at any depth. */
import { types } from 'node:util';
import { encodeTyped } from '../../../../protocol/serializers/json-types.ts';
import { withoutRequest } from '../../../../util/values/http-request.ts';

/** Returns a copy without requests, or the value itself if it has none. Never throws: the encoder decides what is refused. */
export function withoutRequests(value: unknown, seen = new Map<object, unknown>()): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (seen.has(value)) return seen.get(value);
  seen.set(value, value);
  try {
    seen.set(value, copyOf(value, seen));
  } catch {
    // A getter or `toJSON` has thrown, and does so again in the encoder.
  }
  return seen.get(value);
}

function copyOf(value: object, seen: Map<object, unknown>): unknown {
  if (ArrayBuffer.isView(value) || encodeTyped(value) !== null) return value;
  const { toJSON } = value as Record<string, unknown>;
  // An error's properties are never encoded, and a copy would lose its message.
  if (typeof toJSON !== 'function')
    return Error.isError(value) ? value : withoutMembers(withoutRequest(value, value) as object, seen);
  const json: unknown = toJSON.call(value);
  const copy = withoutRequests(withoutRequest(value, json), seen);
  return Object.is(copy, json) ? value : copy;
}

function withoutMembers(value: object, seen: Map<object, unknown>): object {
  const entries: [unknown, unknown][] =
    Array.isArray(value) || types.isMap(value) ? [...value.entries()] : Object.entries(value);
  const kept = entries.map(([key, item]) => [key, withoutRequests(item, seen)] as const);
  if (kept.every(([, item], index) => Object.is(item, entries[index]?.[1]))) return value;
  if (Array.isArray(value)) return kept.map(([, item]) => item);
  if (types.isMap(value)) return new Map(kept);
  // The methods still show whether it is a stream or a query.
  return Object.setPrototypeOf(Object.fromEntries(kept), Object.getPrototypeOf(value) as object | null) as object;
}
