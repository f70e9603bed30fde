/**
 * Distinguishes a list that its block has forgotten to await from one that has lost a `Promise.race`. If the list runs in an
 * async helper, that helper awaits it in both cases. But a block that races the helper needs an `await` of its own, which
 * takes at least a microtask, even against a deadline that has passed. So a block that returns sooner has forgotten the list.
 */
import { types } from 'node:util';
import type { Returned } from '../../../../tasks/context/returned.ts';

/** Calls `onReturn` if the function succeeds without awaiting anything after this moment. */
export function onImmediateReturn(returned: () => Returned, onReturn: () => void): void {
  let hadReturned = false;
  ifFulfilled(returned(), () => (hadReturned = true));
  void Promise.resolve().then(() => ifFulfilled(returned(), () => hadReturned || onReturn()));
}

/**
 * Calls `react` if the function has succeeded by now. The callback of a promise that is already fulfilled runs before
 * any microtask that is queued later.
 */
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
