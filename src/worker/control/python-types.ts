/**
 * Reproduces Python's errors for command arguments of the wrong type. Celery's commands do not validate their
 * arguments, and reply with whatever exception results. Counterpart: maybe_list of kombu/utils/functional.py, 5.7.0,
 * and what CPython 3.15 does with its result.
 */
import { types } from 'node:util';
import { PythonError } from '../../protocol/exceptions.ts';
import { Decimal, isTextType } from '../../protocol/values/typed-values.ts';

/** What Celery's command does with a value, which Python's error names. */
type KeyUse = 'dict key' | 'set element';

const PRIMITIVES: Readonly<Record<string, string>> = { string: 'str', boolean: 'bool', bigint: 'int' };

/** Returns the name of the value's type in Python, like `type(value).__name__`. */
export function pyTypeName(value: unknown): string {
  if (value === null || value === undefined) return 'NoneType';
  if (typeof value === 'number') return Number.isInteger(value) ? 'int' : 'float';
  if (typeof value !== 'object') return PRIMITIVES[typeof value] ?? typeof value;
  if (Array.isArray(value)) return 'list';
  if (types.isDate(value)) return 'datetime';
  if (types.isUint8Array(value)) return 'bytes';
  if (isTextType(value)) return value.pythonType;
  return value instanceof Decimal ? 'Decimal' : 'dict';
}

export function typeError(text: string): PythonError {
  return new PythonError('TypeError', [text]);
}

/**
 * Returns the items that Python would iterate over (for a dict, its keys). Do not call this with a string.
 *
 * @throws TypeError if the value is not iterable.
 */
export function itemsOf(value: unknown): unknown[] {
  if (Array.isArray(value)) return value;
  if (types.isUint8Array(value)) return [...value];
  const name = pyTypeName(value);
  if (name === 'dict') return Object.keys(value as object);
  throw typeError(`'${name}' object is not iterable`);
}

/**
 * Converts a single value or a list to an array of values that are valid Python dict keys.
 *
 * @throws TypeError if the value is null, or an item is not hashable.
 */
export function keysOf(value: unknown, use: KeyUse = 'dict key'): unknown[] {
  const isOne = typeof value === 'string' || (value !== null && value !== undefined && !isIterable(value));
  return (isOne ? [value] : itemsOf(value)).map((item) => keyOf(item, use));
}

const isIterable = (value: unknown): boolean => Array.isArray(value) || types.isUint8Array(value);

/** Returns the value unchanged. @throws TypeError if it is not hashable in Python, and so cannot be a dict key. */
export function keyOf(value: unknown, use: KeyUse = 'dict key'): unknown {
  const name = pyTypeName(value);
  if (name === 'list' || name === 'dict')
    throw typeError(`cannot use '${name}' as a ${use} (unhashable type: '${name}')`);
  return value;
}
