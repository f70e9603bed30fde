/** What a run leaves for its hooks and instruments, in the process where it ran. */
import { AsyncResource } from 'node:async_hooks';
import type { TaskContext } from './context.ts';

/** What a run, and then its hooks, threw: the errors themselves, which do not leave the process they were thrown in. */
const thrownIn = new WeakMap<TaskContext, unknown>();

/** The innermost async context of runs that have middleware or instruments. */
const scopes = new WeakMap<TaskContext, AsyncResource>();

export function keepThrown(context: TaskContext, thrown: unknown): void {
  thrownIn.set(context, thrown);
}

export function lastThrown(context: TaskContext): unknown {
  return thrownIn.get(context);
}

/** Calls `work`, and remembers the present async context for the hooks that follow the run. */
export function keepScope<Result>(context: TaskContext, work: () => Result): Result {
  const scope = new AsyncResource('CeleriacRun');
  scopes.set(context, scope);
  return scope.runInAsyncScope(work);
}

/** Calls `work` in the async context that `keepScope` remembered last, if there is one. */
export function inKeptScope<Result>(context: TaskContext, work: () => Result): Result {
  const scope = scopes.get(context);
  return scope === undefined ? work() : scope.runInAsyncScope(work);
}
