/** Keeps the very value that a handler's call has returned. Each wrapper around the handler settles some microtasks later. */

/** The return value of a function: for an async function, its promise. Undefined until the call has returned. */
export type Returned = { readonly value: unknown } | undefined;

/** A property of the run's context, because a WeakMap entry for every run would slow the hot path. */
const RETURNED = Symbol.for('celeriac.returned');

/** @param run - missing if a program calls the definition of an unbound task without a context */
export function keepReturned(run: object | null | undefined, value: unknown): unknown {
  if (run !== null && run !== undefined) (run as { [RETURNED]?: unknown })[RETURNED] = value;
  return value;
}

export function returnedIn(run: object): Returned {
  return RETURNED in run ? { value: run[RETURNED] } : undefined;
}
