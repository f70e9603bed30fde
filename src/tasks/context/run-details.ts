/** Per-run state for hooks and tracing, kept in the process that ran the task. */
import { AsyncResource } from 'node:async_hooks';
import type { TaskContext } from './context.ts';

/** The last error thrown by each run or its hooks. These original error objects never leave this process. */
const thrownIn = new WeakMap<TaskContext, unknown>();

/**
 * For each run, the async context (AsyncLocalStorage values) that middleware or tracing set up around the handler. The
 * hooks that follow the run are called in it.
 */
const asyncContexts = new WeakMap<TaskContext, AsyncResource>();

export function recordThrown(context: TaskContext, thrown: unknown): void {
  thrownIn.set(context, thrown);
}

export function lastThrown(context: TaskContext): unknown {
  return thrownIn.get(context);
}

/** Calls `work` and saves the current async context for the hooks that follow the run. */
export function saveAsyncContext<Result>(context: TaskContext, work: () => Result): Result {
  const asyncContext = new AsyncResource('CeleriacRun');
  asyncContexts.set(context, asyncContext);
  return asyncContext.runInAsyncScope(work);
}

/** Calls `work` in the async context that was last saved for this run, if there is one. */
export function inSavedAsyncContext<Result>(context: TaskContext, work: () => Result): Result {
  const asyncContext = asyncContexts.get(context);
  return asyncContext === undefined ? work() : asyncContext.runInAsyncScope(work);
}
