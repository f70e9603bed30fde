/**
 * Class-based task handlers, which have a `run` method and optional hook methods. As in Celery, one instance per
 * process serves all runs of the task. Runs can overlap, so store per-run data in `this.task.local` instead of instance
 * fields.
 * Counterpart: celery/app/task.py Task with `base=` and class-based tasks (5.6.3).
 */
import { ConfigError } from '../../errors.ts';

/** An object that can be used as a task handler. Its class does not have to extend `TaskHandler`. */
export interface Runnable {
  run(...args: never[]): unknown;
}

/** A handler class. It is constructed without arguments, so register an instance if the constructor needs any. */
export type RunnableClass = new () => Runnable;

/**
 * Returns the object whose `run` method is the handler, or null for a function handler.
 * @throws ConfigError if the class has no `run` method or cannot be constructed.
 */
export function instanceOf(taskName: string, handler: unknown): Runnable | null {
  if (typeof handler === 'object') return handler !== null && hasRun(handler) ? handler : null;
  if (typeof handler !== 'function' || !isClass(handler)) return null;
  if (!hasRun(handler.prototype)) {
    throw new ConfigError(`task "${taskName}": the class ${handler.name || 'given'} has no method run`);
  }
  try {
    return new (handler as RunnableClass)();
  } catch (cause) {
    const why = cause instanceof Error ? `${cause.name}: ${cause.message}` : String(cause);
    throw new ConfigError(
      `task "${taskName}": the class ${handler.name || 'given'} cannot be constructed without arguments (${why}); give an instance of it`,
      { cause },
    );
  }
}

/** Returns true for a class, including one that was transpiled to a constructor function. */
// oxlint-disable-next-line typescript/no-unsafe-function-type -- any callable can be asked
function isClass(handler: Function): boolean {
  return hasRun(handler.prototype) || /^class\b/u.test(Function.prototype.toString.call(handler));
}

export function hasRun(value: unknown): value is Runnable {
  return typeof value === 'object' && value !== null && typeof Reflect.get(value, 'run') === 'function';
}
