/**
 * Recognizes the requests of HTTP clients, which have credentials and a body, and so belong in no result and no log.
 * A request is recognized by its functions, which plain data never has. The responses of got and needle are circular
 * streams, which cannot be encoded, and those of fetch and ky have only getters, of which `ok` and `status` are kept.
 */
import { isObjectNotArray } from './objects.ts';

const REQUEST_KEYS = new Set(['config', 'req', 'request']);

let leftOut = 0;

/** Returns how many requests this process has left out. A change shows the caller that an encoder has met one. */
export function requestsLeftOut(): number {
  return leftOut;
}

/** Returns the result of an object's `toJSON`, without a request. */
export function jsonOf(value: object): unknown {
  return withoutRequest(value, (value as { toJSON(): unknown }).toJSON());
}

/** Returns an object without `toJSON`, or a copy without its request. */
export function ownData<Value extends object>(value: Value): Value {
  return withoutRequest(value, value) as Value;
}

/**
 * Returns undefined for a request, a copy without the request for a response, and otherwise `json`. It does not search
 * nested values, and never throws.
 *
 * @param json - the result of the value's `toJSON`, or the value itself if it has none
 */
export function withoutRequest(value: object, json: unknown): unknown {
  try {
    if (!isObjectNotArray(json)) return json;
    if (isFetchResponse(json)) return { ...(json as object), ok: json.ok, status: json.status };
    // The requests and responses of superagent are streams.
    const isStream = json !== value && typeof Reflect.get(value, 'pipe') === 'function';
    if (!isStream && !isAxiosResponse(json)) return json;
    const isRequest = isStream && 'method' in json && 'headers' in json;
    const entries = Object.entries(json);
    const kept = entries.filter(([key]) => !REQUEST_KEYS.has(key));
    if (!isRequest && kept.length === entries.length) return json;
    leftOut += 1;
    if (isRequest) return undefined;
    // Keep the prototype, because its methods show whether the value is a stream or a query.
    return Object.setPrototypeOf(Object.fromEntries(kept), Object.getPrototypeOf(json) as object | null);
  } catch {
    return json; // a getter threw
  }
}

/** Checks the tag, because reading the global `Response` would load undici. */
export function isFetchResponse(value: object): value is Response {
  return Reflect.get(value, Symbol.toStringTag) === 'Response';
}

/** Returns true for a response of axios or Google's gaxios, with any adapter, and for the JSON of their errors. */
function isAxiosResponse(value: object): boolean {
  const { config } = value as Record<string, unknown>;
  if (!isObjectNotArray(config) || !('headers' in config) || !('status' in value || 'data' in value)) return false;
  const { validateStatus, transformRequest, transformResponse } = config;
  return [validateStatus, transformRequest, transformResponse].flat().some((each) => typeof each === 'function');
}
