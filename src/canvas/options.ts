/** Merges a signature's options with the options of a later call. Both use the wire names (snake_case). */
import { setOwn } from '../protocol/values/own-property.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';
import { listOf } from '../util/values/objects.ts';

/** Options that a later call cannot override, because the task's group or chord would then miss its result. */
const FIXED: readonly string[] = ['group_id', 'stamped_headers'];

/**
 * Returns `own` overridden by `given`. Stamps and the `FIXED` options keep their value if `own` already has one.
 * Celery: Signature._merge, 5.6.3.
 */
export function mergeOptions(own: WireOptions, given: WireOptions): WireOptions {
  const names = Object.keys(given);
  if (names.length === 0) return own;
  const stamped = listOf(own['stamped_headers']);
  const merged = { ...own };
  for (const name of names) {
    const isFixed = name in own && (FIXED.includes(name) || stamped.includes(name));
    if (!isFixed) merged[name] = given[name];
  }
  return merged;
}

export function withoutNulls(options: WireOptions): WireOptions {
  const set: WireOptions = {};
  for (const name of Object.keys(options))
    if (options[name] !== null && options[name] !== undefined) setOwn(set, name, options[name]);
  return set;
}
