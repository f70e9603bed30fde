/** Logs a warning about a task only once in a process, because every call of the task would repeat it. */
import { globalSingleton } from '../util/values/global-singleton.ts';

/** The task that a warning is about. A `TaskContext` fits. */
export interface ValueOwner {
  readonly name: string;
  readonly logger: { warn(message: string): void };
}

/** Bounds the memory of a program that generates task names. */
const MAX_REMEMBERED = 10_000;

const warned = globalSingleton('emptiedValues', () => new Set<string>());

/** Warns once per task and topic. */
export function warnOnce(task: ValueOwner, message: string, topic = message): void {
  const key = JSON.stringify([task.name, topic]);
  if (warned.has(key)) return;
  if (warned.size >= MAX_REMEMBERED) warned.clear();
  warned.add(key);
  task.logger.warn(`Task ${task.name}: ${message}. Further occurrences are not logged`);
}
