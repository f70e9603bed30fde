/**
 * Leaves the requests of HTTP clients out of a result, because they have credentials and a body. A request is recognized by
 * its functions, which plain data never has. The responses of got and needle are streams, which cannot be stored, and those of
 * fetch and ky have no properties.
 */
import { types } from 'node:util';
import { encodeTyped } from '../../../../protocol/serializers/json-types.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';

/** Occurs in the JSON of a request that has `toJSON`. One without it has functions, and so no JSON. */
export const SIGN_OF_REQUEST = /"method": "[A-Z]+", "(?:url|headers)": /u;

const REQUEST_KEYS = new Set<unknown>(['config', 'req', 'request']);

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
  const { toJSON, pipe } = value as Record<string, unknown>;
  if (typeof toJSON !== 'function') return withoutMembers(value, isAxiosResponse(value), seen);
  const json: unknown = toJSON.call(value);
  // The requests and responses of superagent are streams.
  const isStream = typeof pipe === 'function' && isObjectNotArray(json);
  if (isStream && 'method' in json && 'headers' in json) return undefined;
  const copy = isStream ? withoutMembers(json, true, seen) : withoutRequests(json, seen);
  return Object.is(copy, json) ? value : copy;
}

function withoutMembers(value: object, isResponse: boolean, seen: Map<object, unknown>): object {
  const entries: [unknown, unknown][] =
    Array.isArray(value) || types.isMap(value) ? [...value.entries()] : Object.entries(value);
  const kept = entries.map(
    ([key, item]) => [key, isResponse && REQUEST_KEYS.has(key) ? undefined : withoutRequests(item, seen)] as const,
  );
  if (kept.every(([, item], index) => Object.is(item, entries[index]?.[1]))) return value;
  if (Array.isArray(value)) return kept.map(([, item]) => item);
  if (types.isMap(value)) return new Map(kept);
  // The methods still show whether it is a stream or a query.
  return Object.setPrototypeOf(Object.fromEntries(kept), Object.getPrototypeOf(value) as object | null) as object;
}

/** Returns true for a response of axios or Google's gaxios, with any adapter, and for the JSON of their errors. */
function isAxiosResponse(value: object): boolean {
  const { config } = value as Record<string, unknown>;
  if (!isObjectNotArray(config) || !('headers' in config) || !('status' in value || 'data' in value)) return false;
  const { validateStatus, transformRequest, transformResponse } = config;
  return [validateStatus, transformRequest, transformResponse].flat().some((each) => typeof each === 'function');
}
