/** Describes what an item contains, so that a later run can tell whether it has the same item. */
import { createHash } from 'node:crypto';
import { dumps, loads } from '../../../../protocol/serializers/json.ts';
import { withSortedKeys } from '../../../../util/values/sorted-keys.ts';

/** The hashes of the objects that a list has seen, from before their callbacks could change them. */
export type SeenContents = WeakMap<object, string | null>;

export function hashOf(text: string): bigint {
  return createHash('sha256').update(text).digest().readBigUInt64BE();
}

/** Returns the text of a primitive, the hash of an object, and null for a value that shows no content, such as a function or an instance with only private fields. */
export function contentOf(value: unknown, seen: SeenContents): string | null {
  if (typeof value === 'function') return null;
  if (typeof value !== 'object' || value === null) return JSON.stringify(String(value));
  return seen.getOrInsertComputed(value, () => {
    const text = textOf(value);
    return text === '{}' ? null : hashOf(text).toString(16);
  });
}

function textOf(value: object): string {
  try {
    // Only the JSON shows the keys of a Map, an instance or a `toJSON`.
    return dumps(withSortedKeys(loads(dumps(value))));
  } catch {
    // A row with a function, a Set or a reference to its parent still has its plain columns.
    const columns = Object.entries(value).filter(([, column]) => Object(column) !== column);
    return JSON.stringify(withSortedKeys(Object.fromEntries(columns.map(([name, column]) => [name, String(column)]))));
  }
}
