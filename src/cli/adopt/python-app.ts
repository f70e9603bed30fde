/** Inspects a Python Celery app by running python/celeriac_describe.py in the app's own Python interpreter. */
import { spawnSync } from 'node:child_process';
import { SETTING_NAMES } from '../../config/table.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { answerIn, cannotLoad, cannotRun, pythonEnvironment, pythonProgram } from './python-program.ts';

export interface PythonApp {
  readonly name: string;
  /** The Celery version that the app uses. */
  readonly celery: string;
  /** The settings that differ from Celery's defaults. */
  readonly settings: Readonly<Record<string, unknown>>;
  readonly tasks: readonly PythonTask[];
  /** By task name. They are not part of `tasks`, because `--check` ignores the bodies of functions. */
  readonly needs: Readonly<Record<string, TaskNeeds>>;
  readonly findings: readonly Finding[];
}

/**
 * The nearest use of each kind in a task's source. `python` is a package, `unread` is code that was not followed, and
 * `handoff` is a call that passes the work on to other tasks.
 */
export type TaskNeeds = Readonly<Partial<Record<'orm' | 'network' | 'python' | 'unread' | 'handoff', Use>>>;

export interface Use {
  /** The name in the source, such as `requests.post`. */
  readonly name: string;
  /** The functions that lead to it from the task. */
  readonly via: readonly string[];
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
  /** `flush_every` and `flush_interval`, if it is a task of celery-batches. */
  readonly batch?: { readonly size: number; readonly wait: number };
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
    | 'router' | 'setting' | 'option' | 'workers' | 'beat' | 'eager'
    | 'broker' | 'redis' | 'results' | 'table' | 'store' | 'connection' | 'variable' | 'health'
    | 'unconfigured' | 'queue' | 'pickle' | 'decorator' | 'attribute' | 'model' | 'ignored'
    | 'tenant' | 'scope' | 'passed' | 'sender' | 'untranslated' | 'route' | 'caller' | 'django' | 'unregistered'
    | 'version' | 'uncallable' | 'tls' | 'cache' | 'commit' | 'prefix';
  readonly subject: string;
  readonly details: readonly string[];
  /** Set if this finding keeps a worker from working, although others of its kind are only notes. */
  readonly isBlocker?: true;
}

/**
 * Returns the names of the Python objects nested in a value. JSON cannot represent such objects, so Python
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
 * Returns the description of a Celery app.
 *
 * @throws CommandError with Python's error output if the app cannot be imported.
 */
export function inspectPythonApp(app: string, python: string): PythonApp {
  const { error, status, signal, stdout, stderr } = spawnSync(python, ['-', app, ...SETTING_NAMES], {
    input: pythonProgram('describe'),
    env: pythonEnvironment(),
    encoding: 'utf8',
    maxBuffer: 256 * 1024 * 1024,
  });
  if (error !== undefined && status === null && signal === null) throw cannotRun(python, error);
  const answer = status === 0 ? stdout.split('\n').map(answerIn).findLast(Boolean) : undefined;
  if (answer === undefined) throw cannotLoad(python, app, stderr, signal ?? `code ${String(status)}`);
  return answer as PythonApp;
}
