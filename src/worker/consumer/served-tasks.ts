/**
 * Finds the tasks for which a built-in task works. Every worker has the built-in tasks, so on a shared queue these
 * decide which worker should run the message.
 */
import type { TaskBody } from '../../protocol/task-message.ts';
import { isPlainObject } from '../../util/values/objects.ts';

export interface Service {
  /** Returns the names of the served tasks. Invalid arguments name none. */
  readonly tasksOf: (body: TaskBody) => string[];
  /**
   * True if the built-in task only sends these tasks. It can then run without them, but would convert Python's values
   * on the way unless they are JSON, such as a pickled tuple to a list.
   */
  readonly onlySends: boolean;
}

const mapped = ({ kwargs }: TaskBody): string[] => firstTasks(kwargs['task']);

/** By the name of the built-in task. */
export const SERVICES: ReadonlyMap<string, Service> = new Map([
  ['celery.map', { tasksOf: mapped, onlySends: false }],
  ['celery.starmap', { tasksOf: mapped, onlySends: false }],
  ['celery.chunks', { tasksOf: mapped, onlySends: true }],
  [
    'celery.chord_unlock',
    { tasksOf: ({ args, kwargs }) => firstTasks(args[1] ?? kwargs['callback']), onlySends: true },
  ],
]);

/** Returns the tasks with which a signature starts, which receive its arguments. */
function firstTasks(signature: unknown): string[] {
  if (!isPlainObject(signature) || typeof signature['task'] !== 'string') return [];
  const { tasks, header, task } = isPlainObject(signature['kwargs']) ? signature['kwargs'] : {};
  const each = (parts: unknown): string[] => [parts].flat().flatMap(firstTasks);
  switch (signature['task']) {
    case 'celery.chain':
      return firstTasks([tasks].flat()[0]);
    case 'celery.group':
      return each(tasks);
    case 'celery.chord':
      return each(header);
    default:
      return SERVICES.has(signature['task']) ? firstTasks(task) : [signature['task']];
  }
}
