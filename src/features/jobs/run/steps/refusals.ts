/** The ways in which a step refuses to start. */
import { IllegalStateError } from '../../../../errors.ts';
import { withoutAutoretry } from '../../../../tasks/retry.ts';
import type { ActivityKind } from '../tree/activity.ts';
import type { Block } from '../tree/block.ts';

const BIND_ADVICE = 'If a queue or pool calls it, wrap that callback in AsyncResource.bind() of node:async_hooks';
const QUEUE_ADVICE = `${BIND_ADVICE}, or use the queue inside its items`;

export function duplicateError(name: string, kind?: ActivityKind): IllegalStateError {
  const advice =
    kind === 'value'
      ? 'A value or a default uses up its name. In a loop of reminders, number the names, or give no default and catch the TimeoutError'
      : `In a loop, add the item's id to the name. To try several steps again, put them into one step. ${BIND_ADVICE}`;
  return new IllegalStateError(`step "${name}" is used twice in one run. ${advice}`);
}

export function deletedError(name: string): IllegalStateError {
  const text = `step "${name}" has finished in the async context of an item, and was deleted with it. ${BIND_ADVICE}. To run it again, give it a new name`;
  return withoutAutoretry(new IllegalStateError(text));
}

export function secondLoopError(kind: string): IllegalStateError {
  const text = `a second ${kind} has started in the same handler, step or item, and could get the progress of the first. Use task.each(name, source, fn), which gives each its own. To restart a ${kind} that has failed, put it into a step with the option maxRetries. ${QUEUE_ADVICE}`;
  return withoutAutoretry(new IllegalStateError(text));
}

export function lostLoopError(kind: string): IllegalStateError {
  const text = `it is unknown to which step or item a ${kind} belongs, so it could get the progress of another. Use task.each(name, source, fn). ${QUEUE_ADVICE}`;
  return withoutAutoretry(new IllegalStateError(text));
}

export function endedError(name: string): IllegalStateError {
  return new IllegalStateError(`step "${name}" cannot start: its run has ended`);
}

/** Makes a mistake in the handler an interruption, since a handler that tolerates failed steps would skip this one and succeed. */
export function interrupting(block: Block, error: Error): Error {
  block.interrupt(error);
  return error;
}

/** Yields to the event loop first, so that a loop that catches everything cannot block the worker. */
export async function rethrow(interruption: unknown): Promise<never> {
  await new Promise(setImmediate);
  throw interruption;
}
