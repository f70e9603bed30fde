/** Type guards and conversions for values from external sources. */

/**
 * Returns true for a plain object, such as a literal or the output of a JSON, YAML or msgpack parser. Arrays, Dates,
 * Maps and other class instances are not plain.
 */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  // An object created in a `vm` context (where settings modules may be run) has that context's own `Object.prototype`,
  // so the first comparison fails. The last condition accepts it, because any `Object.prototype` has no prototype
  // itself.
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns true for any non-null object that is not an array, including class instances. */
export function isObjectNotArray(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * Converts a single value or an array to a new array. Null and undefined become an empty array. Counterpart: maybe_list
 * of kombu/utils/functional.py.
 */
export function listOf(value: unknown): unknown[] {
  if (value === undefined || value === null) return [];
  return Array.isArray(value) ? [...(value as unknown[])] : [value];
}

/** Returns an object that is not an array as it is, and an empty object for any other value. */
export function objectOrEmpty(value: unknown): Record<string, unknown> {
  return isObjectNotArray(value) ? value : {};
}

/** Reads a property. Returns undefined if the value is not an object. */
export function propertyOf(value: unknown, name: string): unknown {
  return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    ((typeof value === 'object' && value !== null) || typeof value === 'function') &&
    typeof (value as { then?: unknown }).then === 'function'
  );
}
