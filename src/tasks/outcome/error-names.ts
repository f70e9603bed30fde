/**
 * Lists the names that match an error in options such as `autoretryFor`. Python matches with `isinstance`, so a name
 * also covers the subclasses: those of JavaScript, and those among Python's built-in exceptions.
 */
import { getSystemErrorMap } from 'node:util';
import { identifyClass, identifyError, type ClassIdentity } from '../../protocol/values/error-identity.ts';
import { readLibraryError } from './library-errors.ts';
import { BASE_CLASSES } from '../../protocol/values/python-exceptions.ts';

/** These match every thrown value, because each reaches Python as an Exception. */
const ROOTS = ['Exception', 'BaseException'];

/**
 * The base classes that do not count as names. `'Error'` matches only what is stored under that name, because many
 * Python modules have a class `Error` that is far from meaning every error.
 */
const UNNAMED_CLASSES: ReadonlySet<unknown> = new Set(['Error', 'Object']);

/** Bounds the walk up the prototypes, which a Proxy can make endless. */
const MAX_CLASSES = 32;

/** Python has three names for this one class. */
const OS_ERROR_NAMES = ['OSError', 'IOError', 'EnvironmentError'];

/** The subclass of OSError that Python raises for each error code of the system (PEP 3151). */
const SYSTEM_ERRORS: ReadonlyMap<unknown, string> = new Map([
  ['EACCES', 'PermissionError'],
  ['EAGAIN', 'BlockingIOError'],
  ['EALREADY', 'BlockingIOError'],
  ['ECHILD', 'ChildProcessError'],
  ['ECONNABORTED', 'ConnectionAbortedError'],
  ['ECONNREFUSED', 'ConnectionRefusedError'],
  ['ECONNRESET', 'ConnectionResetError'],
  ['EEXIST', 'FileExistsError'],
  ['EINPROGRESS', 'BlockingIOError'],
  ['EINTR', 'InterruptedError'],
  ['EISDIR', 'IsADirectoryError'],
  ['ENOENT', 'FileNotFoundError'],
  ['ENOTDIR', 'NotADirectoryError'],
  ['EPERM', 'PermissionError'],
  ['EPIPE', 'BrokenPipeError'],
  ['ESHUTDOWN', 'BrokenPipeError'],
  ['ESRCH', 'ProcessLookupError'],
  ['ETIMEDOUT', 'TimeoutError'],
]);

/** Returns all names that match a thrown value. Never throws. */
export function errorNames(thrown: unknown): ReadonlySet<string> {
  const names = new Set(ROOTS);
  try {
    for (const name of namesOf(thrown)) names.add(name);
  } catch {
    // A getter or a Proxy threw. The names that were found until then still apply.
  }
  return names;
}

function* namesOf(thrown: unknown): Generator<string> {
  yield* pythonNames(identifyError(thrown));
  if (typeof thrown !== 'object' || thrown === null) return;
  let prototype = Object.getPrototypeOf(thrown) as object | null;
  for (let depth = 0; prototype !== null && depth < MAX_CLASSES; depth += 1) {
    const errorClass: unknown = prototype.constructor;
    if (typeof errorClass === 'function' && !UNNAMED_CLASSES.has(errorClass.name)) {
      yield errorClass.name;
      yield* pythonNames(identifyClass(errorClass));
    }
    prototype = Object.getPrototypeOf(prototype) as object | null;
  }
  const { inner, names } = readLibraryError(thrown);
  for (const name of [systemErrorName(inner), ...names]) yield* builtinNames(name);
}

/** Returns the names of a Python class: `Hook.Missing`, `Missing` and `shop.models.Hook.Missing`. */
function pythonNames({ excType, excModule }: ClassIdentity): string[] {
  return [
    excType,
    excType.slice(excType.lastIndexOf('.') + 1),
    ...(excModule === null ? [] : [`${excModule}.${excType}`]),
    ...(excModule === 'builtins' ? builtinNames(excType) : []),
  ];
}

/** Returns the names of a built-in exception and of its base classes. */
function builtinNames(name: string | undefined): string[] {
  if (name === undefined) return [];
  const own = OS_ERROR_NAMES.includes(name) ? OS_ERROR_NAMES : [name];
  return [...own.flatMap((each) => [each, `builtins.${each}`]), ...builtinNames(BASE_CLASSES.get(name))];
}

/** Returns the exception that Python raises in place of a system error of Node.js, or undefined for other errors. */
function systemErrorName(thrown: object): string | undefined {
  const { code, errno, syscall } = thrown as Record<string, unknown>;
  const name = SYSTEM_ERRORS.get(code);
  if (name !== undefined || typeof syscall !== 'string') return name;
  // Some libraries, such as nodemailer, overwrite `code` and leave `errno`.
  return SYSTEM_ERRORS.get(getSystemErrorMap().get(Number(errno))?.[0]) ?? 'OSError';
}
