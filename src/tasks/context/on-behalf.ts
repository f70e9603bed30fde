/**
 * Names the tasks for which code runs without a current task, such as a batch's handler or a rollback. An error that such
 * code leaves uncaught belongs to them, and not to the worker.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { globalSingleton } from '../../util/values/global-singleton.ts';

/** An AsyncLocalStorage costs nothing until its first use, so plain tasks do not pay for this one. */
const owners = globalSingleton('onBehalfOf', () => new AsyncLocalStorage<readonly unknown[]>());

export function runOnBehalfOf<Result>(tasks: readonly unknown[], work: () => Result): Result {
  return owners.run(tasks, work);
}

export function onBehalfOf(): readonly unknown[] {
  return owners.getStore() ?? [];
}
