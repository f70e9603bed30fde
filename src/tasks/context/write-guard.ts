/**
 * Guarantees that a run that has ended writes nothing. A handler's promises can outlive it, for example the other
 * branches of a rejected `Promise.all`. Their states and checkpoints would overwrite the outcome, or the next run's work.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { orRejection } from '../../util/async/observed.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';

/** A property of the run's context, because a WeakMap entry for every run would slow the hot path. */
const WRITES = Symbol.for('celeriac.writes');

interface Guarded {
  [WRITES]?: { inFlight: number; onIdle: (() => void) | undefined } | 'closed';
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
export function guardWrite<T>(run: object, write: () => Promise<T>): Promise<T | undefined> {
  const writes = ((run as Guarded)[WRITES] ??= { inFlight: 0, onIdle: undefined });
  if (writes === 'closed') return isInHook(run) ? orRejection(write) : Promise.resolve(undefined);
  const end = (): void => {
    if (--writes.inFlight === 0) writes.onIdle?.();
  };
  writes.inFlight += 1;
  return orRejection(write).then(
    (value) => {
      end();
      return value;
    },
    (error: unknown) => {
      end();
      throw error;
    },
  );
}

/** Drops all further writes of the handler. Returns a promise if some are in flight, which the outcome must not overtake. */
export function closeWrites(run: object): Promise<void> | undefined {
  const writes = (run as Guarded)[WRITES];
  (run as Guarded)[WRITES] = 'closed';
  if (typeof writes !== 'object' || writes.inFlight === 0) return undefined;
  return new Promise((resolve) => (writes.onIdle = resolve));
}

/** Calls a hook or signal receiver, which may write although the run has ended. */
export function runAsHook<Result>(run: object, hook: () => Result): Result {
  return hooksOf.run(run, hook);
}
