/** Refuses a call with an argument that would arrive as `{}`, such as a `FormData`. */
import { warnIfEmptied } from '../protocol/values/emptied.ts';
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

/** Returns the result of `encode`, which serializes the arguments of a call. @throws EncodeError */
export function encodeArguments<Encoded>(encode: () => Encoded): Encoded {
  const task = findCurrentTask();
  return task !== undefined && passingResult.has(task)
    ? warnIfEmptied(task, 'its result', encode)
    : refuseEmptied(encode);
}
