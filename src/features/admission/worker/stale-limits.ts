/**
 * Detects limits that are still stored in Redis but have been removed from the code. Messages no longer need to wait
 * for them.
 */
import { keyName } from '../../../tasks/arguments/key-text.ts';
import type { TaskType } from '../../../worker/request/task-type.ts';

const QUEUE_PREFIX = 'queue/';

/** @param name - the limit's URL-encoded name, as stored in Redis. */
export function isStaleLimit(
  name: string,
  types: ReadonlyMap<string, Pick<TaskType, 'definition'>>,
  queueLimits: ReadonlyMap<string, unknown>,
): boolean {
  const owner = decodeURIComponent(name);
  const type = types.get(owner);
  if (type === undefined) return owner.startsWith(QUEUE_PREFIX) && !queueLimits.has(owner.slice(QUEUE_PREFIX.length));
  if (type.definition.options.limits !== undefined) return false;
  // The limit is named after a task that no longer has limits. It is still in use if another task gives the same name
  // in its `limits.name` option.
  return ![...types.values()].some(({ definition }) => {
    const { limits } = definition.options;
    return limits?.name !== undefined && keyName(limits.name) === name;
  });
}
