/** Guards the callbacks whose result is needed at once, where a promise would be mistaken for the value. */
import { types } from 'node:util';

/**
 * Returns the result of a user's callback.
 *
 * @param callback - names the callback in the error, such as `idOf`.
 * @throws TypeError, or `ErrorClass`, if the result is a promise.
 */
export function refusePromise<Value>(
  value: Value,
  callback: string,
  ErrorClass: new (message: string) => Error = TypeError,
): Value {
  if (!types.isPromise(value)) return value;
  // Its rejection would be unhandled, and end the process.
  value.catch(() => undefined);
  throw new ErrorClass(`${callback} returned a promise, which is not awaited. Use a function that is not async`);
}
