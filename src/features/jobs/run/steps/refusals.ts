/** The ways in which a step refuses to start. */
import { IllegalStateError } from '../../../../errors.ts';
import type { ActivityKind } from '../tree/activity.ts';
import type { Block } from '../tree/block.ts';

export function duplicateError(name: string, kind?: ActivityKind): IllegalStateError {
  const advice =
    kind === 'value'
      ? 'A value or a default uses up its name. In a loop of reminders, number the names, or give no default and catch the TimeoutError'
      : "In a loop, add the item's id to the name. To try several steps again, put them into one step";
  return new IllegalStateError(`step "${name}" is used twice in one run. ${advice}`);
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
