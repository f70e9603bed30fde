/**
 * Tells a forgotten list from one that has lost a race. A helper that awaits a list looks the same in both cases, but code
 * cannot have raced it without an `await` of its own. Even a deadline that has already passed takes a microtask to win.
 */
import { types } from 'node:util';
import type { Returned } from '../../../../tasks/context/returned.ts';

/** Calls `onReturn` if the function succeeds without awaiting anything after this moment. */
export function onImmediateReturn(returned: () => Returned, onReturn: () => void): void {
  let hadReturned = false;
  ifFulfilled(returned(), () => (hadReturned = true));
  void Promise.resolve().then(() => ifFulfilled(returned(), () => hadReturned || onReturn()));
}

/** The reaction to a promise that is already fulfilled comes before any later microtask. */
function ifFulfilled(returned: Returned, react: () => unknown): void {
  if (returned === undefined) return;
  const { value } = returned;
  if (types.isPromise(value)) {
    let isInTime = true;
    void Promise.prototype.then.call(
      value,
      () => isInTime && react(),
      () => undefined,
    );
    void Promise.resolve().then(() => (isInTime = false));
  } else if (!('then' in Object(value))) react(); // Another thenable, such as a query, would run again if it were asked.
}
