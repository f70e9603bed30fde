/**
 * The stored form of the value that a step has thrown. A later run throws a copy, which a `catch` should not be able to tell
 * from the original by its class, name, message, cause or properties. Reading a property that differs is reported.
 */
import type { Config } from '../../../../config/config.ts';
import { ERROR_CLASSES, TimeoutError } from '../../../../errors.ts';
import { PythonError, TaskError } from '../../../../protocol/exceptions.ts';
import { readSafely } from '../../../../tasks/outcome/failure.ts';
import { cutText } from '../../../../util/values/cut-text.ts';
import { maskedText, STARS } from '../../../../util/values/masked-text.ts';
import { isPlainObject } from '../../../../util/values/objects.ts';
import type { SecretNames } from '../../../../util/values/secret-names.ts';
import { isError, PropertyCopier, type PropertyPath } from './error-properties.ts';
import { asText } from '../../../../protocol/values/as-text.ts';

export interface ErrorClass {
  readonly name: string;
  readonly prototype: unknown;
}

/** The task whose step has thrown. A `TaskContext` fits. */
export interface ErrorOwner {
  readonly name: string;
  readonly app: unknown;
  readonly isCapturing?: boolean;
}

export interface RestorePorts {
  /** The classes that the app or the task's options name. */
  readonly known: readonly ErrorClass[];
  /** Called with the name of each class for which Error stands in, also in a cause. */
  readonly onUnknown: (className: string) => void;
  /** Called when code reads a property that was left out, masked or cut, such as `response.body`. */
  readonly onLost: (property: string) => void;
}

type Copy =
  | { readonly value?: unknown }
  | {
      readonly className: string;
      readonly name: string;
      readonly message: string;
      readonly stack: string;
      readonly properties: Readonly<Record<string, unknown>>;
      readonly cause?: Copy;
    };

type Stored = Copy & {
  readonly lost?: readonly PropertyPath[];
};

const MAX_TEXT_CHARACTERS = 4096;
const MAX_CAUSES = 4;

const BUILT_IN: readonly ErrorClass[] = [
  ...[Error, AggregateError, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError, DOMException],
  ...[PythonError, TaskError],
  ...(Object.values(ERROR_CLASSES) as unknown as ErrorClass[]),
];

/** The classes that steps have thrown in this process, by the name of the task and of the class. */
const thrownHere = new Map<string, Map<string, ErrorClass>>();
/** Each run of a test counts as a process of its own. */
const thrownInTest = new WeakMap<ErrorOwner, Map<string, ErrorClass>>();
/** The classes for which errors stand in. An outer step may throw such an error again. */
const lostClasses = new WeakMap<Error, string>();

export function storeError(task: ErrorOwner, thrown: unknown): Stored {
  const copier = new PropertyCopier(secretNamesOf(task));
  const copy = copyOf(task, thrown, [], copier);
  return copier.lost.length === 0 ? copy : { ...copy, lost: copier.lost };
}

/** Returns false if a replay of this stored error may give the handler other data than the first run did. */
export function isWholeCopy(stored: unknown): boolean {
  return (stored as Stored).lost === undefined;
}

/** Masks the secrets in a text about an error, such as its message or stack, and cuts it. */
export function maskedErrorText(task: ErrorOwner, error: unknown, text: string, maxLength: number): string {
  // The message identifies the timeout of a wait, and has only the step's name.
  if (error instanceof TimeoutError) return cutText(text, maxLength);
  // Drizzle writes the values of a statement into its message.
  const params = readSafely(error, 'params');
  const bare = Array.isArray(params) ? text.replace(/(?<=\nparams: )[^]*?(?=\n {4}at |$)/u, STARS) : text;
  return maskedText(bare, maxLength, secretNamesOf(task));
}

export function restoreError(task: ErrorOwner, given: unknown, ports: RestorePorts): unknown {
  const stored = asText(given) as Stored;
  const error = restored(task, stored, ports);
  for (const path of stored.lost ?? []) watchLost(error, path, ports.onLost);
  for (const holder of [error, readSafely(error, 'response')]) addHeaderMethods(holder);
  return error;
}

function copyOf(task: ErrorOwner, thrown: unknown, path: PropertyPath, copier: PropertyCopier): Copy {
  if (!isError(thrown)) {
    const value = copier.of(thrown, path);
    return value === undefined ? {} : { value };
  }
  const errorClass: ErrorClass = thrown.constructor;
  classesOf(task).set(errorClass.name, errorClass);
  const [name = '', message = '', stack = ''] = ['name', 'message', 'stack'].map((key) => {
    const text = readSafely(thrown, key);
    return typeof text === 'string' ? maskedErrorText(task, thrown, text, MAX_TEXT_CHARACTERS) : '';
  });
  if (message !== readSafely(thrown, 'message')) copier.lose([...path, 'message']);
  const cause = path.length < MAX_CAUSES ? readSafely(thrown, 'cause') : undefined;
  return {
    className: lostClasses.get(thrown) ?? errorClass.name,
    name,
    message,
    stack,
    properties: copier.ofError(thrown, path),
    ...(cause !== undefined && { cause: copyOf(task, cause, [...path, 'cause'], copier) }),
  };
}

function restored(task: ErrorOwner, copy: Copy, ports: RestorePorts): unknown {
  // The journal keeps the stored form, and may write it again.
  if (!('className' in copy)) return structuredClone(copy.value);
  const { className, name, message, stack, properties, cause } = copy;
  const errorClass =
    classesOf(task).get(className) ?? [...ports.known, ...BUILT_IN].find((each) => each.name === className);
  // The constructor is not called, because its parameters are unknown.
  const error = Object.setPrototypeOf(new Error(message), (errorClass ?? Error).prototype as object) as Error;
  if (errorClass === undefined) {
    lostClasses.set(error, className);
    ports.onUnknown(className);
  }
  const inner = cause && { cause: restored(task, cause, ports) };
  for (const [key, value] of Object.entries({ name, message, stack, ...inner, ...structuredClone(properties) })) {
    const enumerable = Object.hasOwn(properties, key);
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  }
  return error;
}

function classesOf(task: ErrorOwner): Map<string, ErrorClass> {
  return task.isCapturing === true
    ? thrownInTest.getOrInsert(task, new Map())
    : thrownHere.getOrInsert(task.name, new Map());
}

/** Reports each read of a property. That of a message is not, because every log line reads it. */
function watchLost(thrown: unknown, path: PropertyPath, onLost: RestorePorts['onLost']): void {
  const key = path.at(-1);
  const holder = path.slice(0, -1).reduce(ownValue, thrown);
  if (key === undefined || key === 'message' || typeof holder !== 'object' || holder === null) return;
  // A method of the class stands in for the instance's own, such as `toString`.
  if (key === 'toJSON' || typeof readSafely(holder, key) === 'function') return;
  const stored = ownValue(holder, key);
  Object.defineProperty(holder, key, {
    get: () => {
      onLost(path.join('.'));
      return stored;
    },
    set: (value: unknown) => {
      Object.defineProperty(holder, key, { value, writable: true, enumerable: true });
    },
    enumerable: stored !== undefined,
    configurable: true,
  });
}

/** fetch has `headers.get(name)`, Node.js has `headers[name]`, and axios has both. */
function addHeaderMethods(holder: unknown): void {
  const headers = ownValue(holder, 'headers');
  if (!isPlainObject(headers) || Object.hasOwn(headers, 'get')) return;
  const has = (name: string): boolean => Object.hasOwn(headers, name.toLowerCase());
  const get = (name: string): unknown => (has(name) ? headers[name.toLowerCase()] : undefined) ?? null;
  Object.defineProperties(headers, { get: { value: get }, has: { value: has } });
}

/** Reads a property without calling a getter. */
function ownValue(holder: unknown, key: string): unknown {
  return typeof holder === 'object' && holder !== null
    ? Object.getOwnPropertyDescriptor(holder, key)?.value
    : undefined;
}

function secretNamesOf({ app }: ErrorOwner): SecretNames {
  return (app as { readonly config?: Config } | undefined)?.config?.celeriacSecretNames ?? [];
}
