/** Finds out whether a task waits because none of the workers of its queue has it registered. */
import { PeerRegistry } from '../../broker/control/neighbour-memory.ts';
import { ANY_PYTHON_TASK } from '../../broker/holding/needs.ts';
import { AdoptedTasks } from '../../tasks/adopted-tasks.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import type { OperationsPorts } from './ports.ts';

/** `python` if the task is known to be Python's. `other` if it is only known that the present workers lack it. */
export type NeededWorker = 'python' | 'other';

export type NeededWorkerPorts = Pick<OperationsPorts, 'config' | 'redis' | 'settings'>;

/**
 * Returns the kind of worker that the task needs, or null if a consumer of the queue has it or may have it.
 *
 * @param replies - each consumer's reply to `registered` by node name, or undefined for one that did not reply
 */
export async function neededWorker(
  { config, redis, settings }: NeededWorkerPorts,
  { queue, task }: { readonly queue: string; readonly task: string },
  replies: ReadonlyMap<string, unknown>,
): Promise<NeededWorker | null> {
  const lacksTask = (reply: unknown): boolean => Array.isArray(reply) && !registeredNames(reply).includes(task);
  if (replies.size === 0 || ![...replies.values()].every(lacksTask)) return null;
  if (new AdoptedTasks(config).has(task)) return 'python';
  const memory = new PeerRegistry(redis, settings.keys, config.celeriacNeighbourMemory);
  if (task === ANY_PYTHON_TASK) {
    const celeriacWorkers = await memory.celeriacWorkers();
    return [...replies.keys()].every((node) => celeriacWorkers.includes(node)) ? 'python' : null;
  }
  if ((await memory.reportedByPython(queue, [task])).length > 0) return 'python';
  const [isPythonQueue, known] = await Promise.all([memory.isPythonQueue(queue), memory.known(queue, [task])]);
  return isPythonQueue && known.length > 0 ? 'python' : 'other';
}

/** Names the needed worker, to follow "waits for". */
export function describeNeeded(needed: NeededWorker): string {
  return needed === 'python' ? 'a Python worker' : 'a Python worker or another worker that has this task';
}
