/** Detects changes to a tree of lists and plain objects. This is several times faster than copying and comparing it. */
import { isDeepStrictEqual } from 'node:util';
import { isPlainObject } from './objects.ts';

const END = Symbol('end');

/**
 * Returns a function that tells whether a value is another one than `original`, or has been changed in place since this
 * call. Changes inside instances of classes are not found.
 */
export function watchChanges(original: unknown): (current: unknown) => boolean {
  if (isPlainObject(original) && Object.values(original).every((value) => typeof value !== 'object' || value === null))
    return watchFlat(original);
  /** A set, because YAML and pickle can express aliases and cycles. Its iterator also visits what is added meanwhile. */
  const containers = new Set<Record<string, unknown>>();
  const add = (value: unknown): void => {
    if (typeof value === 'object' && (Array.isArray(value) || isPlainObject(value)))
      containers.add(value as Record<string, unknown>);
  };
  /** For each container: its keys, unless it is a list, and its values. Then END. */
  const entries: unknown[] = [];
  add(original);
  for (const container of containers) {
    forEachEntry(container, (entry) => {
      entries.push(entry);
      add(entry);
    });
  }
  return (current) => {
    let isChanged = current !== original;
    let at = 0;
    const compare = (entry: unknown): void => {
      if (!Object.is(entry, entries[at++])) isChanged = true;
    };
    for (const container of containers) forEachEntry(container, compare);
    return isChanged;
  };
}

/** The fast path for headers, which most messages have. */
function watchFlat(original: Record<string, unknown>): (current: unknown) => boolean {
  const copy = { ...original };
  return (current) => current !== original || !isDeepStrictEqual({ ...original }, copy);
}

function forEachEntry(container: Record<string, unknown>, visit: (entry: unknown) => void): void {
  if (Array.isArray(container)) for (const item of container) visit(item);
  else {
    for (const key in container) {
      visit(key);
      visit(container[key]);
    }
  }
  visit(END);
}
