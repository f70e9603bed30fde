/** Prepares the programs in the folder `python` to run in the app's own interpreter, and reads their answers. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseUntypedJson } from '../../protocol/serializers/json-parser.ts';
import { fileErrorReason } from '../../util/system/file-errors.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';

const SHARED_MODULES = ['celeriac_values', 'celeriac_settings', 'celeriac_code', 'celeriac_headers'];

/**
 * Each program's modules. They are executed in this order and not from files, so each can import only earlier ones. The
 * last one has `main`.
 */
const MODULES = {
  describe: [
    ...SHARED_MODULES,
    'celeriac_types',
    'celeriac_options',
    'celeriac_sources',
    'celeriac_needs',
    'celeriac_describe',
  ],
  probe: [...SHARED_MODULES, 'celeriac_probe'],
} as const;

/** Returns the interpreter of the active virtual environment, of `.venv`, or on the PATH. */
export function defaultPython(): string {
  const local = join('.venv', 'bin', 'python');
  return process.env['VIRTUAL_ENV'] === undefined && existsSync(local) ? local : 'python3';
}

export function pythonEnvironment(): NodeJS.ProcessEnv {
  // Without a fixed seed, `hash()` and the order of sets differ on each run, and so would the settings made from them.
  return { PYTHONHASHSEED: '0', ...process.env, PYTHONDONTWRITEBYTECODE: '1' };
}

/**
 * Returns a program as one line of Python, to pass on stdin. It cannot be passed by path, because the interpreter may
 * be a wrapper that runs Python in a container, where the path does not exist.
 */
export function pythonProgram(name: keyof typeof MODULES): string {
  const read = (module: string): string => readFileSync(join(import.meta.dirname, 'python', `${module}.py`), 'utf8');
  const sources = Object.fromEntries(MODULES[name].map((module) => [module, read(module)]));
  // JSON strings, and objects of them, are also Python literals.
  return `exec(${JSON.stringify(read('celeriac_main'))}); run(${JSON.stringify(sources)})\n`;
}

/** Returns the answer in a line of a program's output, or undefined if a wrapper has printed the line. */
export function answerIn(line: string): unknown {
  return line.startsWith('{"answer":') ? (parseUntypedJson(line) as { readonly answer: unknown }).answer : undefined;
}

export function cannotRun(python: string, error: Error): CommandError {
  return new CommandError(
    EX_USAGE,
    `Error: cannot run ${python} (${fileErrorReason(error)}). Name the app's Python with --python`,
  );
}

/** @param ending - how Python exited, such as `code 1` or `SIGKILL` */
export function cannotLoad(python: string, app: string, stderr: string, ending: string): CommandError {
  const advice = stderr.includes("No module named 'celery'")
    ? "Name the app's Python with --python."
    : 'If you run celery in another folder, add --workdir THAT_FOLDER --out "$PWD".';
  const reason = stderr.trimEnd() || `Python exited with ${ending} and returned no result.`;
  return new CommandError(
    EX_USAGE,
    `${reason}\n\nError: ${python} cannot load the app ${app}. Nothing was written. ${advice}`,
  );
}
