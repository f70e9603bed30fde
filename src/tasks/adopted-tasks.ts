/** The tasks of the Python app that `celeriac adopt` has listed, and the queues to which Python routes them. */
import type { Config } from '../config/config.ts';
import { ConfigError } from '../errors.ts';
import { isObjectNotArray } from '../util/values/objects.ts';

export class AdoptedTasks {
  readonly #queuesByTask = new Map<string, Set<string>>();

  /** @throws ConfigError if `celeriac_python_queues` is malformed. */
  constructor(config: Pick<Config, 'celeriacPythonQueues' | 'celeriacPythonTasks'>) {
    for (const [queue, tasks] of Object.entries(config.celeriacPythonQueues)) {
      if (!Array.isArray(tasks) || !tasks.every((task) => typeof task === 'string'))
        throw new ConfigError(`celeriac_python_queues: queue "${queue}" needs a list of task names`);
      for (const task of tasks) this.#queuesOf(task).add(queue);
    }
    // An app that has not run `adopt` may name Python's tasks only in this setting.
    for (const [task, options] of Object.entries(config.celeriacPythonTasks)) {
      const queues = this.#queuesOf(task);
      if (isObjectNotArray(options) && typeof options['queue'] === 'string') queues.add(options['queue']);
    }
  }

  get isEmpty(): boolean {
    return this.#queuesByTask.size === 0;
  }

  has(task: string): boolean {
    return this.#queuesByTask.has(task);
  }

  isRoutedTo(task: string, queue: string): boolean {
    return this.#queuesByTask.get(task)?.has(queue) === true;
  }

  /** Returns the tasks that Python routes to a queue. */
  routedTo(queue: string): string[] {
    return [...this.#queuesByTask.keys()].filter((task) => this.isRoutedTo(task, queue));
  }

  #queuesOf(task: string): Set<string> {
    return this.#queuesByTask.getOrInsertComputed(task, () => new Set<string>());
  }
}
