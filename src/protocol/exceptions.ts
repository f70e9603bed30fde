/**
 * Converts between JavaScript errors and the three fields in which Celery stores an exception: `exc_type`,
 * `exc_message` and `exc_module`.
 * Counterpart: prepare_exception and exception_to_python in celery/backends/base.py, 5.6.3.
 * Differs from Celery: a class named in a message is never imported or called. Only registered classes are constructed.
 */
import { DecodeError, keepClassNames } from '../errors.ts';
import { identifyError, isErrorLike, moduleOfPythonClass } from './values/error-identity.ts';
import { dumps } from './serializers/json.ts';
import { callRepr, pyRepr, Tuple } from './values/python-repr.ts';
import { globalSingleton } from '../util/values/global-singleton.ts';
import { asText } from './values/as-text.ts';
import { tryOr } from '../util/values/try-or.ts';

/**
 * An exception in Celery's serialized format. `exc_type` is required, because Python cannot read the exception without
 * it.
 */
export interface WireException {
  /** Qualified class name, such as `ValueError` or `Outer.InnerError`. */
  exc_type: string;
  /** Arguments of the exception's constructor. */
  exc_message: readonly unknown[];
  /** The Python module that defines the class, or null if none is named. */
  exc_module: string | null;
}

/** Throw this from a task to control the exception that Python clients see: its class, arguments and module. */
export class PythonError extends Error {
  /** The name of the exception class, such as `ValueError`. */
  readonly excType: string;
  /** The arguments of the exception's constructor, which Python has in `args`. */
  readonly excArgs: readonly unknown[];
  /** The Python module that defines the class, or null if none is named. */
  readonly excModule: string | null;

  /**
   * @param options.module the Python module that defines the class. Default: `builtins` for Python's built-in
   * exceptions.
   */
  constructor(
    excType: string,
    args: readonly unknown[] = [],
    options: { module?: string | null; cause?: unknown } = {},
  ) {
    super(pyStr(args), 'cause' in options ? { cause: options.cause } : undefined);
    this.name = excType;
    this.excType = excType;
    this.excArgs = [...args];
    this.excModule = options.module === undefined ? moduleOfPythonClass(excType) : options.module;
  }
}

const IS_TASK_ERROR = Symbol.for('celeriac.taskError');

/**
 * Errors that `ErrorRegistry.restore` created from a stored exception, using a class that the app registered. They do
 * not extend TaskError, so this set is what makes `instanceof TaskError` true for them.
 */
const restored = globalSingleton('restoredErrors', () => new WeakSet<object>());

/**
 * The error of a task that failed on a worker. If another task rethrows it, the original type, arguments and module are
 * stored.
 */
export class TaskError extends Error {
  /** The name of the exception class, such as `ValueError`. */
  readonly excType: string;
  /** The arguments of the exception's constructor, which Python has in `args`. */
  readonly excMessage: readonly unknown[];
  /** The Python module that defines the class, or null if none is named. */
  readonly excModule: string | null;
  /**
   * The traceback from the worker that ran the task, as free-form text. It can be a Python traceback or a JavaScript
   * stack.
   */
  readonly traceback: string | null;

  constructor(exception: WireException, traceback: string | null = null) {
    const text = pyStr(exception.exc_message);
    super(text === '' ? exception.exc_type : `${exception.exc_type}: ${text}`);
    this.name = 'TaskError';
    this.excType = exception.exc_type;
    this.excMessage = asText(exception.exc_message);
    this.excModule = exception.exc_module;
    this.traceback = traceback;
  }

  /** Same as `excMessage`, under the name that `PythonError` uses. */
  get excArgs(): readonly unknown[] {
    return this.excMessage;
  }

  /** Brand that lets other copies of this package in the same process recognize a `TaskError`. */
  get [IS_TASK_ERROR](): true {
    return true;
  }

  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this === TaskError && typeof value === 'object' && value !== null) {
      if (restored.has(value) || IS_TASK_ERROR in value) return true;
    }
    return Function.prototype[Symbol.hasInstance].call(this, value);
  }
}

keepClassNames({ PythonError, TaskError });

/** A subclass of `Error`, with any constructor. */
export type ErrorClass = abstract new (...args: never[]) => Error;

/**
 * Maps Python exception classes to JavaScript error classes, so that callers can distinguish task failures with
 * `instanceof`.
 */
export class ErrorRegistry {
  readonly #classes = new Map<string, ErrorClass>();
  readonly #showsTracebacks: () => boolean;

  /** @param showsTracebacks returns true if the remote traceback should also be appended to each error's `stack`. */
  constructor(showsTracebacks: () => boolean = () => false) {
    this.#showsTracebacks = showsTracebacks;
  }

  /**
   * Registers the JavaScript class to use for a Python exception class.
   * @param path module and qualified name, such as `proj.errors.NotFound`. Use the name alone if the exception has no
   * module.
   */
  register(path: string, errorClass: ErrorClass): void {
    this.#classes.set(path, errorClass);
  }

  /** The registered classes. @internal */
  get classes(): readonly ErrorClass[] {
    return [...this.#classes.values()];
  }

  /**
   * Converts a stored exception to an error. Constructs the registered class with the stored arguments, or a plain
   * `TaskError` if no class is registered or its constructor throws. In both cases the error has the fields of
   * `TaskError`.
   */
  restore(exception: WireException, traceback: string | null = null): TaskError {
    const error = this.#restore(exception, traceback);
    if (traceback !== null && this.#showsTracebacks())
      error.stack = `${error.stack ?? ''}\n\nRemote traceback:\n${traceback}`;
    return error;
  }

  #restore(exception: WireException, traceback: string | null): TaskError {
    const { exc_type, exc_module, exc_message } = asText(exception);
    const errorClass = this.#classes.get(exc_module === null ? exc_type : `${exc_module}.${exc_type}`);
    if (errorClass !== undefined) {
      try {
        const error = Reflect.construct(errorClass as unknown as new (...args: unknown[]) => object, [...exc_message]);
        const fields = {
          excType: exc_type,
          excMessage: exc_message,
          excModule: exc_module,
          excArgs: exc_message,
          traceback,
        };
        for (const [name, value] of Object.entries(fields)) {
          Object.defineProperty(error, name, { value, enumerable: true, configurable: true });
        }
        restored.add(error);
        return error as TaskError;
      } catch {
        // The registered class's constructor threw when given the stored arguments. Fall back to the generic TaskError
        // below, as Celery falls back to a generic Exception.
      }
    }
    return new TaskError(exception, traceback);
  }
}

/**
 * Converts any value that a task threw to Celery's exception format. Each argument that is an error or cannot be
 * serialized is replaced by its Python repr.
 * @param encode serializes one argument, and throws if it cannot. Default: kombu's JSON.
 */
export function toWireException(thrown: unknown, encode: (value: unknown) => unknown = dumps): WireException {
  const { excType, excModule, excArgs } = identifyError(thrown);
  return {
    exc_type: excType,
    exc_message: Array.from(excArgs, (arg) => storable(arg, encode)),
    exc_module: excModule,
  };
}

/** Returns an exception argument unchanged, or its Python repr if it is an error or cannot be serialized. */
export function storable(arg: unknown, encode: (value: unknown) => unknown): unknown {
  if (isErrorLike(arg)) return pyRepr(arg);
  try {
    encode(arg);
    return arg ?? null;
  } catch {
    return pyRepr(arg);
  }
}

/**
 * Parses a stored exception. If `exc_message` is not an array, as written by old versions, it becomes the only
 * argument.
 * @returns null for null and the empty object, which Celery reads as None (a RETRY without an exception).
 * @throws DecodeError if the value is not an exception.
 */
export function readWireException(stored: unknown): WireException | null {
  if (stored === null || stored === undefined) return null;
  if (typeof stored !== 'object' || Array.isArray(stored)) throw new DecodeError('stored exception is not an object');
  const fields = stored as Record<string, unknown>;
  if (Object.keys(fields).length === 0) return null;
  const { exc_type: type, exc_message: message, exc_module: module } = fields;
  if (typeof type !== 'string' || type === '') throw new DecodeError('stored exception has no exc_type');
  return {
    exc_type: type,
    exc_message: Array.isArray(message) ? (message as unknown[]) : message === undefined ? [] : [message],
    exc_module: typeof module === 'string' ? module : null,
  };
}

/**
 * Like `readWireException`, but never throws. A task can store any value with the state FAILURE or REVOKED. Such a value
 * becomes the argument of a plain `Exception`.
 */
export function storedException(stored: unknown): WireException | null {
  return tryOr(() => readWireException(stored), {
    exc_type: 'Exception',
    exc_message: [stored],
    exc_module: 'builtins',
  });
}

/** Formats an exception like Python's `repr`, such as `ValueError('a', 1)`. Used in events and chord errors. */
export function exceptionRepr(exception: WireException): string {
  return callRepr(exception.exc_type.slice(exception.exc_type.lastIndexOf('.') + 1), exception.exc_message);
}

/** Returns what Python's `str()` returns for an exception with these arguments. */
export function pyStr(args: readonly unknown[]): string {
  const [only] = args;
  if (args.length === 0) return '';
  if (args.length === 1) return typeof only === 'string' ? only : pyRepr(only);
  return pyRepr(new Tuple(args));
}

/** Returns the id of the part that a `ChordError` blames, or null for any other error. */
export function failedPartOf(repr: string): string | null {
  return /^ChordError\(['"]Dependency (\S+) raised /u.exec(repr)?.[1] ?? null;
}
