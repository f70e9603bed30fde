/**
 * Python's built-in exceptions, without the groups and those that would end the receiving process, such as SystemExit and
 * KeyboardInterrupt.
 */

/** The direct subclasses of each class but Exception. */
const SUBCLASSES: Readonly<Record<string, readonly string[]>> = {
  ArithmeticError: ['FloatingPointError', 'OverflowError', 'ZeroDivisionError'],
  ConnectionError: ['BrokenPipeError', 'ConnectionAbortedError', 'ConnectionRefusedError', 'ConnectionResetError'],
  ImportError: ['ModuleNotFoundError'],
  IndentationError: ['TabError'],
  LookupError: ['IndexError', 'KeyError'],
  NameError: ['UnboundLocalError'],
  OSError: [
    'BlockingIOError',
    'ChildProcessError',
    'ConnectionError',
    'FileExistsError',
    'FileNotFoundError',
    'InterruptedError',
    'IsADirectoryError',
    'NotADirectoryError',
    'PermissionError',
    'ProcessLookupError',
    'TimeoutError',
  ],
  RuntimeError: ['NotImplementedError', 'RecursionError'],
  SyntaxError: ['IndentationError'],
  UnicodeError: ['UnicodeDecodeError', 'UnicodeEncodeError', 'UnicodeTranslateError'],
  ValueError: ['UnicodeError'],
  Warning: [
    'BytesWarning',
    'DeprecationWarning',
    'EncodingWarning',
    'FutureWarning',
    'ImportWarning',
    'PendingDeprecationWarning',
    'ResourceWarning',
    'RuntimeWarning',
    'SyntaxWarning',
    'UnicodeWarning',
    'UserWarning',
  ],
};

/** The exceptions that the table above does not have. */
const OTHERS = `AssertionError AttributeError BufferError EOFError Exception IOError MemoryError ReferenceError
  StopAsyncIteration StopIteration SystemError TypeError`.split(/\s+/u);

/** The base class of each exception, unless that is Exception. */
export const BASE_CLASSES: ReadonlyMap<string, string> = new Map(
  Object.entries(SUBCLASSES).flatMap(([base, names]) => names.map((name) => [name, base] as const)),
);

export const PYTHON_BUILTINS: ReadonlySet<string> = new Set([...Object.entries(SUBCLASSES).flat(2), ...OTHERS]);
