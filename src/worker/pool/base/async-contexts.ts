/**
 * Gives each task run its own async context, derived from the context in which the pool was started. Tracing and
 * logging libraries call `AsyncLocalStorage.enterWith`, whose value persists for the rest of the callback chain.
 * Without a separate context, that value would leak into the next task.
 */
import { AsyncResource } from 'node:async_hooks';

export class AsyncContexts {
  /** The base context for all runs. Task code never runs in it directly, so it is never modified. */
  readonly #start = new AsyncResource('CeleriacPool');

  /** Creates the async context for one run. This takes about 0.1 microseconds. */
  open(): AsyncResource {
    return this.#start.runInAsyncScope(newAsyncContext);
  }
}

function newAsyncContext(): AsyncResource {
  return new AsyncResource('CeleriacRun');
}
