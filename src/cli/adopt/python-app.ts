/** Inspects a Python Celery app by running describe_app.py in the app's own Python interpreter. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileErrorReason } from '../../util/system/file-errors.ts';
import { SETTING_NAMES } from '../../config/table.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { CommandError, EX_USAGE } from '../base/exit-codes.ts';

export interface PythonApp {
  readonly name: string;
  /** The Celery version that the app uses. */
  readonly celery: string;
  /** The settings that differ from Celery's defaults. */
  readonly settings: Readonly<Record<string, unknown>>;
  readonly tasks: readonly PythonTask[];
  readonly findings: readonly Finding[];
}

export interface PythonTask {
  readonly name: string;
  /** The first paragraph of the task's docstring. */
  readonly doc: string;
  readonly isBound: boolean;
  /** The task function's parameters, excluding `self`. */
  readonly parameters: readonly PythonParameter[];
  /** The task's return type, as TypeScript source code. */
  readonly result: string;
  /** The options that differ from those of the app's other tasks, under Celery's names. */
  readonly options: Readonly<Record<string, unknown>>;
}

export interface PythonParameter {
  readonly name: string;
  readonly kind: 'positional' | 'keyword' | 'args' | 'kwargs';
  /**
   * The parameter's type, as TypeScript source code. For `*args` and `**kwargs`, this is the type of a single value.
   */
  readonly type: string;
  readonly isPositionalOnly?: true;
  /** The default value. Absent if the parameter is required. */
  readonly default?: unknown;
}

/** A feature of the Python app that `adopt` cannot migrate. report.ts has the advice for each kind. */
export interface Finding {
  // prettier-ignore
  readonly kind:
    | 'backend' | 'base' | 'bootstep' | 'errback' | 'lock' | 'serializer' | 'signal'
    | 'router' | 'setting' | 'option' | 'workers' | 'beat' | 'eager';
  readonly subject: string;
  readonly details: readonly string[];
}

/**
 * Returns the names of the Python objects nested in a value. JSON cannot represent such objects, so describe_app.py
 * writes them as `{ "__python__": name }`.
 */
export function pythonObjectsIn(value: unknown): string[] {
  if (Array.isArray(value)) return value.flatMap(pythonObjectsIn);
  if (!isObjectNotArray(value)) return [];
  return typeof value['__python__'] === 'string'
    ? [value['__python__']]
    : Object.values(value).flatMap(pythonObjectsIn);
}

/**
 * Runs describe_app.py and returns its description of the Celery app.
 *
 * @param python - the Python interpreter. Default: the interpreter of the active virtual environment, of `.venv`, or on
 * the PATH.
 * @throws CommandError with Python's error output if the app cannot be imported.
 */
export function inspectPythonApp(app: string, python = defaultPython()): PythonApp {
  const { error, status, signal, stdout, stderr } = spawnSync(python, ['-', app, ...SETTING_NAMES], {
    // Pass the script on stdin (`python -`), not by path. The interpreter may be a wrapper that runs Python in a
    // container, where the script's path does not exist.
    input: readFileSync(join(import.meta.dirname, 'describe_app.py')),
    env: { ...process.env, PYTHONDONTWRITEBYTECODE: '1' },
    encoding: 'utf8',
    maxBuffer: 256 * 1024 * 1024,
  });
  if (error !== undefined && status === null && signal === null) {
    throw new CommandError(
      EX_USAGE,
      `Error: cannot run ${python} (${fileErrorReason(error)}). Name the app's Python with --python`,
    );
  }
  const lastLine = stdout.trimEnd().split('\n').at(-1) ?? '';
  if (status === 0 && lastLine.startsWith('{"name":')) return JSON.parse(lastLine) as PythonApp;
  const advice = stderr.includes("No module named 'celery'") ? " Name the app's Python with --python." : '';
  const reason = stderr.trimEnd() || `Python exited with ${signal ?? `code ${String(status)}`} and returned no result.`;
  throw new CommandError(
    EX_USAGE,
    `${reason}\n\nError: ${python} cannot load the app ${app}. Nothing was written.${advice}`,
  );
}

function defaultPython(): string {
  const local = join('.venv', 'bin', 'python');
  return process.env['VIRTUAL_ENV'] === undefined && existsSync(local) ? local : 'python3';
}
