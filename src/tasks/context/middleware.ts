/**
 * Middleware wraps a task's handler, for example to manage transactions, tenants or timing. See
 * docs/write/middleware.md. In Celery, you would override `Task.__call__` in a base class instead.
 */
import { IllegalStateError } from '../../errors.ts';
import type { TaskContext } from './context.ts';
import { bindToRun } from './passed-headers.ts';

/**
 * A function that wraps a task run. `next()` calls the remaining middleware, `beforeStart` and the handler, and
 * resolves to the result or rejects with the error. The value that the middleware returns or throws becomes the task's
 * outcome. If it returns undefined, the outcome of `next()` is used, and the task fails if `next()` was not called.
 *
 * The result is stored after the middleware has returned. The hooks and signals that follow run in the async context in
 * which `next()` was called.
 */
export type Middleware<Context = TaskContext> = (task: Context, next: () => Promise<unknown>) => unknown;

/**
 * Calls `handler` through the middleware in `layers`. The first layer is the outermost.
 * @param follow - wraps the promise of each `next()`, in the async context of its middleware
 */
export async function callThrough(
  layers: readonly Middleware[],
  task: TaskContext,
  handler: () => unknown,
  follow?: (next: Promise<unknown>) => Promise<unknown>,
): Promise<unknown> {
  const [layer, ...inner] = layers;
  if (layer === undefined) {
    const value: unknown = await handler();
    // The handler returned, but the worker had already ended the run (hard time limit or revoke) and discards its
    // result. Make `next()` reject, so that a middleware that manages a transaction rolls back instead of committing.
    if (task.endedBy !== undefined) throw task.endedBy;
    return value;
  }
  const calls: Promise<unknown>[] = [];
  const next = bindToRun(task, () => {
    const running = callThrough(inner, task, handler, follow);
    const call = follow?.(running) ?? running;
    // The middleware may never await the promise that `next()` returns, for example after a timeout of its own. Attach
    // a handler, so that a later failure is not an unhandled rejection, which would crash the process.
    call.catch(() => undefined);
    calls.push(call);
    return call;
  });
  const returned: unknown = await layer(task, next);
  if (returned !== undefined) return returned;
  if (calls.length > 0) return calls.at(-1);
  throw new IllegalStateError(
    `task "${task.name}": ${layer.name === '' ? 'a middleware' : `the middleware ${layer.name}`} returned nothing and did not call next(). ` +
      'To skip the handler, return a result (such as null) or throw Ignore',
  );
}
