/** V8 stores a key that is an integer in an array. From this one on, a hash table is smaller. */
export const MIN_SPARSE_INDEX = 32;
const LAST_INDEX = 2 ** 32 - 2;

/** Returns the number of a key that is an index for V8, and otherwise -1. */
export function indexOfKey(key: string): number {
  return key.charCodeAt(0) <= 0x39 && /^(?:0|[1-9]\d{0,8})$/u.test(key) ? Number(key) : -1;
}

/**
 * Sets an own property safely. A `__proto__` key from a message becomes an ordinary property instead of changing the
 * prototype.
 */
export function setOwn(target: Record<string, unknown>, key: string, value: unknown): void {
  if (key === '__proto__' || indexOfKey(key) >= MIN_SPARSE_INDEX) defineOwn(target, key, value);
  else target[key] = value;
}

/** If more keys are added by assignment, V8 turns an object into a hash table, which is several times as large. */
export const MAX_ASSIGNED_KEYS = 16;

/** Like `setOwn`, but never by assignment. */
export function defineOwn(target: Record<string, unknown>, key: string, value: unknown): void {
  // The key 500 alone would get an array of 5 kB. An object that has once had the last index keeps a hash table.
  if (indexOfKey(key) >= MIN_SPARSE_INDEX && !(LAST_INDEX in target)) {
    target[LAST_INDEX] = null;
    Reflect.deleteProperty(target, LAST_INDEX);
  }
  Object.defineProperty(target, key, { value, enumerable: true, configurable: true, writable: true });
}

/** Like `Object.fromEntries`, but keys that are numbers take little memory. */
export function objectOf(entries: Iterable<readonly [string, unknown]>): Record<string, unknown> {
  const object = {};
  for (const [key, value] of entries) defineOwn(object, key, value);
  return object;
}
