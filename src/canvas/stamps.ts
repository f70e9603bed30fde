/**
 * Stamps are named values that are sent with a task and its linked tasks. `stamped_headers` lists their names.
 * Counterparts: `_stamp_headers` and `_merge_dictionaries` of celery/canvas.py, 5.7.0.
 */
import { refusePromise } from '../util/async/refuse-promise.ts';
import { isPlainObject, listOf } from '../util/values/objects.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';

/** Options of `Signature.stamp`. */
export interface StampOptions {
  /** If true, an existing stamp becomes a list of both values instead of being replaced. @defaultValue false */
  readonly append?: boolean;
}

/** Stamp values by name. The optional `stamped_headers` key lists which keys are stamps. */
export type Stamps = Record<string, unknown>;

/**
 * Merges the caller's stamps with those that a visitor returned. The second argument is null if there is no visitor.
 */
export function mergedStamps(given: Stamps, visitorStamps: Stamps | null, append: boolean): Stamps {
  const stamps: Stamps = { ...given };
  if (!('stamped_headers' in stamps)) stamps['stamped_headers'] = Object.keys(stamps);
  if (visitorStamps === null) return stamps;
  refusePromise(visitorStamps, 'a method of the stamping visitor');
  mergeStamps(
    stamps,
    'stamped_headers' in visitorStamps
      ? visitorStamps
      : { ...visitorStamps, stamped_headers: Object.keys(visitorStamps) },
    append,
  );
  stamps['stamped_headers'] = unique(stamps['stamped_headers']);
  return stamps;
}

/** Merges the given stamps with the stamps that `options` already contains. */
export function withOwnStamps(options: WireOptions, given: Stamps, append: boolean): Stamps {
  const names = unique([...listOf(given['stamped_headers']), ...listOf(options['stamped_headers'])]);
  const stamps: Stamps = { ...given, stamped_headers: names };
  const own = Object.fromEntries(Object.entries(options).filter(([name]) => names.includes(name)));
  mergeStamps(stamps, own, append);
  stamps['stamped_headers'] = unique(stamps['stamped_headers']);
  return stamps;
}

/** Returns a copy of the stamps in which array values are copied too. */
export function copyStamps(stamps: Stamps): Stamps {
  return Object.fromEntries(
    Object.entries(stamps).map(([name, value]) => [name, Array.isArray(value) ? [...(value as unknown[])] : value]),
  );
}

/**
 * Merges `more` into `stamps`. Existing values win, unless `append` keeps both. A subset of Celery's
 * `_merge_dictionaries`.
 */
function mergeStamps(stamps: Stamps, more: Stamps, append: boolean): void {
  for (const name of Object.keys(stamps)) {
    if (!(name in more)) continue;
    const old = stamps[name];
    const added = more[name];
    if (isPlainObject(old)) {
      const merged = { ...old };
      if (isPlainObject(added)) mergeStamps(merged, added, true);
      stamps[name] = merged;
      continue;
    }
    const isScalar = typeof old === 'string' || typeof old === 'number' || typeof old === 'boolean';
    const known: unknown = isScalar && append ? [old] : old;
    if (Array.isArray(added) && Array.isArray(known)) stamps[name] = [...(known as unknown[]), ...(added as unknown[])];
    else if (append) stamps[name] = [...listOf(known), added];
    else stamps[name] = known;
  }
  for (const name of Object.keys(more)) if (!(name in stamps)) stamps[name] = more[name];
}

function unique(names: unknown): unknown[] {
  return [...new Set(listOf(names))];
}
