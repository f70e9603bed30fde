/** Applies the app's settings to its task definitions, and caches the results. */
import type { Config } from '../config/config.ts';
import { annotated } from '../tasks/annotations.ts';
import { TASK_SEND_OPTIONS } from '../tasks/options/table.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { definedOnly } from '../util/values/defined-only.ts';
import type { SendOptions } from './send.ts';

export class ConfiguredTasks {
  readonly #config: () => Config;
  readonly #annotated = new Map<TaskDefinition, TaskDefinition>();
  readonly #sendOptions = new Map<TaskDefinition, SendOptions>();

  constructor(config: () => Config) {
    this.#config = config;
  }

  /** Returns the task definition with `task_annotations` applied. */
  annotate(definition: TaskDefinition): TaskDefinition {
    return this.#annotated.getOrInsertComputed(definition, () => annotated(definition, this.#config().taskAnnotations));
  }

  /** Returns the default send options from a task's options and annotations. */
  sendOptionsOf(definition: TaskDefinition): SendOptions {
    return this.#sendOptions.getOrInsertComputed(definition, () => {
      const { options } = this.annotate(definition);
      const { taskIgnoreResult } = this.#config();
      const own = Object.fromEntries(TASK_SEND_OPTIONS.map((name) => [name, options[name]]));
      // This app defines the task, so always put an explicit `ignoreResult` in its messages, falling back to the
      // `task_ignore_result` setting. Messages for tasks that the app does not define may omit it, and the worker's own
      // settings then apply.
      return definedOnly({ ...own, ignoreResult: options.ignoreResult ?? taskIgnoreResult });
    });
  }

  /** Clears the caches. Called when the settings change. */
  clear(): void {
    this.#annotated.clear();
    this.#sendOptions.clear();
  }
}
