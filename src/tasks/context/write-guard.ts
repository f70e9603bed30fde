/**
 * Guarantees that a run that has ended writes nothing. A handler's promises can outlive it, for example the other
 * branches of a rejected `Promise.all`. Their states and checkpoints would overwrite the outcome, or the next run's work.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { globalSingleton } from '../../util/values/global-singleton.ts';

/** A property of the run's context, because a WeakMap entry for every run would slow the hot path. */
const WRITES = Symbol.for('celeriac.writes');

interface Guarded {
  [WRITES]?: Set<Promise<unknown>> | 'closed';
}

const hooksOf = globalSingleton('hookedRun', () => new AsyncLocalStorage<object>());

/** Returns true if the run has ended and the caller is not one of its hooks. */
export function isLate(run: object): boolean {
  return (run as Guarded)[WRITES] === 'closed' && !isInHook(run);
}

export function isInHook(run: object): boolean {
  return hooksOf.getStore() === run;
}

/** Calls `write`, unless the caller is late. */
export async function guardWrite<T>(run: object, write: () => Promise<T>): Promise<T | undefined> {
  if (isLate(run)) return undefined;
  const writes = ((run as Guarded)[WRITES] ??= new Set());
  if (writes === 'closed') return write();
  const writing = write();
  writes.add(writing);
  try {
    return await writing;
  } finally {
    writes.delete(writing);
  }
}

/** Drops all further writes of the handler. Returns a promise if some are in flight, which the outcome must not overtake. */
export function closeWrites(run: object): Promise<unknown> | undefined {
  const writes = (run as Guarded)[WRITES];
  (run as Guarded)[WRITES] = 'closed';
  return typeof writes === 'object' && writes.size > 0 ? Promise.allSettled(writes) : undefined;
}

/** Calls a hook or signal receiver, which may write although the run has ended. */
export function runAsHook<Result>(run: object, hook: () => Result): Result {
  return hooksOf.run(run, hook);
}
