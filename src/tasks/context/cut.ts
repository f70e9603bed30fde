/**
 * Ends a run without an error in its handler. The caller of the handler sees a rejection, while the handler's own promises
 * stay pending, so none of its `catch` or `finally` blocks runs. A suspension ends a run in this way.
 */

/** A property of the run's context, because a WeakMap entry for every run would slow the hot path. */
const CUT = Symbol.for('celeriac.cut');

interface Cuttable {
  [CUT]?: Cut;
}

interface Cut {
  /** The `reject` functions of the pending `untilCut` calls. */
  readonly rejects: ((reason: unknown) => void)[];
  made?: { readonly reason: Error; readonly onLateEnd: () => void };
}

/**
 * Calls `work`, and follows its promise until the run is cut. A synchronous result is returned as it is.
 * @param run - missing if a program calls the definition of an unbound task without a context
 */
export function untilCut<Result>(
  run: object | null | undefined,
  work: () => Result,
): Result | Promise<Awaited<Result>> {
  if (run === null || run === undefined) return work();
  const earlier = cutReason(run);
  if (earlier !== undefined) throw earlier;
  const working = work();
  if (!(working instanceof Promise)) return working;
  const state = ((run as Cuttable)[CUT] ??= { rejects: [] });
  return new Promise((resolve, reject) => {
    state.rejects.push(reject);
    const end = (): void => {
      state.rejects.splice(state.rejects.lastIndexOf(reject), 1);
      state.made?.onLateEnd();
    };
    working.then(
      (value: Awaited<Result>) => {
        end();
        resolve(value);
      },
      (error: unknown) => {
        end();
        // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- a handler may throw anything
        reject(error);
      },
    );
  });
}

/** Returns false outside the handler, as in a middleware before `next()`. */
export function canCut(run: object): boolean {
  return ((run as Cuttable)[CUT]?.rejects.length ?? 0) > 0;
}

/** @param onLateEnd - called if code that was cut off returns or throws after all */
export function cut(run: object, reason: Error, onLateEnd: () => void): void {
  const state = ((run as Cuttable)[CUT] ??= { rejects: [] });
  state.made = { reason, onLateEnd };
  for (const reject of state.rejects) reject(reason);
}

/** Returns undefined unless the run was cut. */
export function cutReason(run: object): Error | undefined {
  return (run as Cuttable)[CUT]?.made?.reason;
}

/** Returns a promise that never settles, for code that was cut off. Each is new, so that it can be collected. */
export function never(): Promise<never> {
  return new Promise(() => undefined);
}
