import type { LogFields } from '../../log.ts';
import { findCurrentTask } from '../../tasks/context/context.ts';
import { taskLogFields } from '../../tasks/outcome/task-logger.ts';

/**
 * Returns the current task's log fields, which are attached to its redirected stdout and stderr. Returns no fields
 * outside a task.
 */
export function currentLogFields(): LogFields {
  const task = findCurrentTask();
  return task === undefined ? {} : taskLogFields(task.request, task.trace ?? task.request.headers);
}
