/**
 * Promises for the next points in the event loop. All callers share them, so the work that they resume is batched again.
 * They keep the real functions, because a promise that a test's fake timers never resolve would stop all later callers.
 */

const { setImmediate } = globalThis;
const nextTick = process.nextTick.bind(process);

/** Resolves at the end of this tick, which includes its microtasks if it is called from one. It is the same promise until then. */
export const endOfTick = sharing(nextTick);

/** Resolves after this iteration's I/O callbacks, and after all ticks that they and the caller have scheduled. */
export const endOfTurn = sharing(setImmediate);

function sharing(schedule: (run: () => void) => unknown): () => Promise<void> {
  let next: Promise<void> | undefined;
  return () =>
    (next ??= new Promise((resolve) => {
      schedule(() => {
        next = undefined;
        resolve();
      });
    }));
}
