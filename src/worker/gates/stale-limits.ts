/** Recognises limits that Redis still has and the code no longer has. Messages need not wait for them. */
import { limitName } from '../../tasks/options/limit-options.ts';
import type { TaskType } from '../request/task-type.ts';

const OF_QUEUE = 'queue/';

/** @param name - as Redis stores it. */
export function isEndedLimit(
  name: string,
  types: ReadonlyMap<string, Pick<TaskType, 'definition'>>,
  queueLimits: ReadonlyMap<string, unknown>,
): boolean {
  const owner = decodeURIComponent(name);
  const type = types.get(owner);
  if (type === undefined) return owner.startsWith(OF_QUEUE) && !queueLimits.has(owner.slice(OF_QUEUE.length));
  if (type.definition.options.limits !== undefined) return false;
  // Other tasks may share a limit of that name.
  return ![...types.values()].some(({ definition }) => {
    const { limits } = definition.options;
    return limits?.name !== undefined && limitName(limits.name) === name;
  });
}
