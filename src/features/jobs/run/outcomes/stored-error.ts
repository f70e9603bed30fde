/**
 * The stored form of the value that a step has thrown. A later run throws a copy, which a `catch` should not be able to tell
 * from the original by its class, name, message, cause or plain properties.
 */
import { types } from 'node:util';
import { ERROR_CLASSES } from '../../../../errors.ts';
import { PythonError, TaskError } from '../../../../protocol/exceptions.ts';
import { readSafely } from '../../../../tasks/outcome/failure.ts';
import { cutText } from '../../../../util/values/cut-text.ts';
import { isPlainObject } from '../../../../util/values/objects.ts';

export interface ErrorClass {
  readonly name: string;
  readonly prototype: unknown;
}

type Stored =
  | { readonly value?: unknown }
  | {
      readonly className: string;
      readonly name: string;
      readonly message: string;
      readonly stack: string;
      readonly properties: Readonly<Record<string, unknown>>;
      readonly cause?: Stored;
    };

const MAX_TEXT_CHARACTERS = 4096;
/** These bound the copy of an error that refers to a whole HTTP response. */
const MAX_DEPTH = 4;
const MAX_VALUES = 200;

const BUILT_IN: readonly ErrorClass[] = [
  ...[Error, AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError, DOMException],
  ...[PythonError, TaskError],
  ...(Object.values(ERROR_CLASSES) as unknown as ErrorClass[]),
];

/** The classes that steps have thrown in this process, by the name of the task and of the class. */
const thrownHere = new Map<string, ErrorClass>();

export function storeError(taskName: string, thrown: unknown, depth = 0): Stored {
  const budget = { values: MAX_VALUES };
  if (!(thrown instanceof Error || types.isNativeError(thrown))) {
    const value = plainCopy(thrown, 0, budget);
    return value === undefined ? {} : { value };
  }
  const errorClass: ErrorClass = thrown.constructor;
  const [name = '', message = '', stack = ''] = ['name', 'message', 'stack'].map((key) => textOf(thrown, key));
  // Some classes have `code` as a getter.
  const keys = [...Object.keys(thrown), 'code'].filter((key) => key !== 'cause');
  const cause = depth < MAX_DEPTH ? readSafely(thrown, 'cause') : undefined;
  thrownHere.set(`${taskName}\n${errorClass.name}`, errorClass);
  return {
    className: errorClass.name,
    name,
    message,
    stack,
    properties: copyProperties(thrown, keys, 0, budget),
    ...(cause !== undefined && { cause: storeError(taskName, cause, depth + 1) }),
  };
}

/**
 * @param known - the classes that the app or the task's options name
 * @param onUnknown - called with the name of a class for which Error stands in
 */
export function restoreError(
  taskName: string,
  given: unknown,
  known: readonly ErrorClass[],
  onUnknown: (className: string) => void,
): unknown {
  const stored = given as Stored;
  if (!('className' in stored)) return stored.value;
  const { className, name, message, stack, properties, cause } = stored;
  const errorClass =
    thrownHere.get(`${taskName}\n${className}`) ?? [...known, ...BUILT_IN].find((each) => each.name === className);
  if (errorClass === undefined) onUnknown(className);
  // The constructor is not called, because its parameters are unknown.
  const error = Object.setPrototypeOf(new Error(message), (errorClass ?? Error).prototype as object) as Error;
  const hidden = { name, stack, ...(cause && { cause: restoreError(taskName, cause, known, () => undefined) }) };
  for (const [key, value] of Object.entries({ ...hidden, ...properties })) {
    const enumerable = Object.hasOwn(properties, key);
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  }
  return error;
}

function textOf(error: Error, key: string): string {
  const value = readSafely(error, key);
  return typeof value === 'string' ? cutText(value, MAX_TEXT_CHARACTERS) : '';
}

/** Copies primitives, arrays and plain objects, and returns undefined for other values. */
function plainCopy(value: unknown, depth: number, budget: { values: number }): unknown {
  if (typeof value === 'string') return cutText(value, MAX_TEXT_CHARACTERS);
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return value;
  if (depth >= MAX_DEPTH || (budget.values -= 1) < 0) return undefined;
  if (Array.isArray(value))
    return value.slice(0, budget.values).map((item) => plainCopy(item, depth + 1, budget) ?? null);
  // kombu's JSON would read an object with this key as a value of another type.
  if (!isPlainObject(value) || '__type__' in value) return undefined;
  return copyProperties(value, Object.keys(value), depth + 1, budget);
}

function copyProperties(
  from: object,
  keys: readonly string[],
  depth: number,
  budget: { values: number },
): Record<string, unknown> {
  const copies = keys.slice(0, MAX_VALUES).map((key) => [key, plainCopy(readSafely(from, key), depth, budget)]);
  return Object.fromEntries(copies.filter(([, copy]) => copy !== undefined)) as Record<string, unknown>;
}
