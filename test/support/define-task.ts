import { defineTask as define, type TaskDefinition } from '../../src/tasks/task.ts';
import { TASK_OPTIONS } from '../../src/app/app.ts';

/** Defines a task without an app. It accepts the options of all features. */
export function defineTask(name: unknown, options: unknown, handler: unknown): TaskDefinition {
  return define(name, options, handler, TASK_OPTIONS);
}
