/** Refuses a call with an argument that would arrive as `{}`, such as a `FormData`, and warns of one that loses getters. */
import type { ValueOwner } from '../log/warn-once.ts';
import { warnIfEmptied, warnOfClass, watchEmptied } from '../protocol/values/emptied.ts';
import { refuseEmptied } from '../protocol/values/encodable.ts';
import { globalSingleton } from '../util/values/global-singleton.ts';
import { findCurrentTask } from './context/context.ts';

const passingResult = globalSingleton('passingResult', () => new WeakSet<object>());

/**
 * Notes that the current task has ended, and passes its result to the tasks after it. That is no call of the user's: a
 * task that returns the `Response` of a webhook has done its work, and must not fail because it has a callback.
 */
export function notePassedResult(result: unknown): void {
  const task = typeof result === 'object' && result !== null ? findCurrentTask() : undefined;
  if (task !== undefined) passingResult.add(task);
}

/**
 * Returns the result of `encode`, which serializes the arguments of a call.
 * @param called - returns the task that is called, for a warning
 * @throws EncodeError
 */
export function encodeArguments<Encoded>(encode: () => Encoded, called: () => ValueOwner): Encoded {
  const task = findCurrentTask();
  if (task !== undefined && passingResult.has(task)) return warnIfEmptied(task, 'its result', encode);
  return watchEmptied(
    () => refuseEmptied(encode),
    (className, getter) => {
      if (getter !== undefined) warnOfClass(called(), 'its arguments', className, getter);
    },
  );
}
