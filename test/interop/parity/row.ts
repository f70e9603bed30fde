/** The form of a row of the table, and what its TypeScript side may use. parity_app.py has the same helpers in Python. */
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { PythonError, type Celeriac, type Signature, type TaskContext } from 'celeriac';

/** `a` and `b` are the task's arguments in a handler, and what the hook gets besides the task in a hook. */
export type Code = (task: TaskContext<Celeriac>, a: unknown, b: unknown) => unknown;

/** The same code in both languages. The Python side is the body of a function with the parameters `self`, `a` and `b`. */
export type Pair = readonly [python: string, typescript: Code];

export const HOOKS = ['beforeStart', 'onSuccess', 'onFailure', 'onRetry', 'afterReturn', 'onReplace'] as const;
export const SIGNALS = ['taskPrerun', 'taskSuccess', 'taskFailure', 'taskRetry', 'taskPostrun'] as const;

export type Place = (typeof HOOKS | typeof SIGNALS)[number];

export interface Row {
  /** The name of the task, and the id of its call. The ids of related tasks are `<name>/<label>`. */
  readonly name: string;
  readonly run: Pair;
  readonly hooks?: Partial<Record<Place, Pair>>;
  /** Task options. Errors are given by name. `bind` is true and `defaultRetryDelay` is 0, unless they are given. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** Options that come from `task_annotations`. */
  readonly annotations?: Readonly<Record<string, unknown>>;
  /** Python code that sends `t`, the task's signature with its id. `step(label)` is the signature of another task. */
  readonly call?: string;
  /** The names in compat.md that the row tests, besides its options. */
  readonly covers?: readonly string[];
  /** Set if the task ends its process, which needs a pool with children. */
  readonly exits?: true;
  /** A phrase of compat.md that states a difference, and the parts of the observation that celeriac has instead. */
  readonly differs?: { readonly stated: string; readonly celeriac: Partial<Seen> };
}

/** A row as a Python caller and a monitor see it. The key of its own task is '', and that of another is its label. */
export interface Seen {
  /** The stored state, result and number of children. */
  readonly results: Record<string, string>;
  /** The events as text, sorted, because those of two attempts overlap. */
  readonly events: Record<string, string[]>;
  /** The values that the task and its hooks have passed to `note`. */
  readonly notes: unknown[];
}

const folder = process.env['PARITY_FOLDER'] ?? '';

export function note({ name }: TaskContext, value: unknown): void {
  appendFileSync(`${folder}/notes`, `${JSON.stringify([name, value ?? null])}\n`);
}

/** Returns true only once for a task, also across processes. */
export function isFirstRun({ name }: TaskContext): boolean {
  if (existsSync(`${folder}/${name}`)) return false;
  writeFileSync(`${folder}/${name}`, '');
  return true;
}

/** Returns the signature of a task that returns its arguments. */
export function step({ app, name }: TaskContext<Celeriac>, label: string, ...args: unknown[]): Signature {
  return app.signature('step', { args, taskId: `${name}/${label}` });
}

export function stateOf({ app, request }: TaskContext<Celeriac>): Promise<string> {
  return app.asyncResult(request.id).state();
}

export const valueError = (text: string): Error => new PythonError('ValueError', [text]);

export function raise(error: unknown): never {
  throw error as Error;
}
