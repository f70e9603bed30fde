/**
 * Rejects a call of which a value would be lost. JavaScript ignores surplus arguments, so Python's
 * `apply_async([], queue='q')` is easily ported as a call that loses its options. Empty values are accepted.
 *
 * Methods pass their `arguments`, because a rest parameter would make the compiler accept such calls.
 */
import { types } from 'node:util';
import { isPlainObject } from '../util/values/objects.ts';
import { definedOnly } from '../util/values/defined-only.ts';

const ONE_OBJECT = 'arguments and options are one object, such as { args: [2, 2], countdown: 10 }';
export const ONE_SIGNATURE = 'this method takes one signature; call it once for each';
export const USE_SET = 'too many arguments; give options to the signature, as in .set({ countdown: 10 })';
export const FREEZE_OPTIONS = ['taskId', 'groupId', 'groupIndex', 'chord', 'rootId', 'parentId'];

/** @throws TypeError with `advice` if a value follows the first `count` arguments. */
export function rejectSurplus(given: ArrayLike<unknown>, count: number, advice: string): void {
  if (given.length <= count || isIteration(given, count)) return;
  if (!Array.prototype.slice.call(given, count).every(isEmpty)) throw new TypeError(advice);
}

/** Returns true if all that follows the first `count` arguments was added by a function such as `map` or `forEach`. */
export function isIteration(given: ArrayLike<unknown>, count: number): boolean {
  if (count === 0 || given.length <= count || given.length > count + 2) return false;
  const [item, key, all] = [given[count - 1], given[count], given[count + 1]];
  if (Array.isArray(all)) return typeof key === 'number' && key in all && all[key] === item;
  if (types.isSet(all) || types.isMap(all)) return all.has(key);
  // `Array.from` and iterators add only the index.
  return all === undefined && typeof item === 'object' && Number.isInteger(key);
}

/** @throws TypeError unless the argument at position `at` is the last one, and an object of options. */
export function checkOptions(given: ArrayLike<unknown>, at = 0, advice = ONE_OBJECT): void {
  if (isIteration(given, at)) return;
  if (!hasNamedValues(given[at])) throw new TypeError(advice);
  rejectSurplus(given, at + 1, advice);
}

/** @throws TypeError unless the last argument, at position `at`, has no other options than `names`. */
export function checkNames(method: string, given: ArrayLike<unknown>, names: readonly string[], at = 0): void {
  const options = given[at];
  if ((options === undefined && given.length <= at + 1) || isIteration(given, at)) return;
  const isOneObject = given.length <= at + 1 && isPlainObject(options);
  if (isOneObject && Object.keys(options).every((name) => names.includes(name))) return;
  const advice = `the options of ${method}() are one object with ${names.join(', ')}`;
  checkOptions(given, at, advice);
  for (const [name, value] of Object.entries(options ?? {}))
    if (!names.includes(name) && !isEmpty(value)) throw new TypeError(`unknown option "${name}": ${advice}`);
}

/** @throws TypeError if merging these into a signature would lose them. */
export function checkArguments(args: unknown, kwargs: unknown): void {
  if (!Array.isArray(args) && !types.isArgumentsObject(args) && !isEmpty(args))
    throw new TypeError('task args must be a list or tuple');
  if (!hasNamedValues(kwargs)) throw new TypeError('task keyword arguments must be a mapping');
}

export function withoutUndefined<Options extends object>(options: Options): Options {
  return definedOnly({ ...options }) as Options;
}

/** Returns false for values that have other content than properties, such as a number, list, Date, Map or promise. */
function hasNamedValues(value: unknown): boolean {
  // `queue && { queue }` can give any falsy value.
  if (!value) return true;
  if (typeof value !== 'object' || Array.isArray(value)) return isEmpty(value);
  return !(Symbol.iterator in value || value instanceof Date || value instanceof Promise);
}

/** `false` counts as empty, because `isUrgent && { priority: 0 }` gives it. */
export function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === false) return true;
  if (Array.isArray(value)) return value.length === 0;
  return isPlainObject(value) && Object.values(value).every((each) => each === undefined);
}
