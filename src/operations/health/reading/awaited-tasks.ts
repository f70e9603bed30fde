/** Finds tasks that wait in a queue whose workers do not have them, usually because the Python worker is down. */
import { neededTask, type Message } from '../../../broker/places/place.ts';
import type { Places } from '../../../broker/places/places.ts';
import { neededWorker, type NeededWorker, type NeededWorkerPorts } from '../../base/needed-worker.ts';
import type { AwaitedTask } from '../symptoms.ts';

/** Maximum number of messages that are counted in each list. */
const MAX_MESSAGES = 1000;

/**
 * Reads a queue only if the first message of one of its lists waits for a worker. That is enough, because workers take
 * their own tasks from behind the others, which therefore collect at the front.
 *
 * @param replies - the reply to `registered` of each responding consumer
 */
export async function awaitedTasks(
  ports: NeededWorkerPorts,
  places: Places,
  queue: string,
  heads: readonly Message[],
  replies: ReadonlyMap<string, unknown>,
): Promise<AwaitedTask[]> {
  const neededByTask = new Map<string, NeededWorker | null>();
  const counts = new Map<string, { task: string; count: number; needed: NeededWorker }>();
  const add = async (message: Message, count: number): Promise<void> => {
    const task = neededTask(message);
    if (task === null) return;
    if (!neededByTask.has(task)) neededByTask.set(task, await neededWorker(ports, { queue, task }, replies));
    const [needed, name] = [neededByTask.get(task) ?? null, message.taskName ?? task];
    const id = `${needed} ${name}`;
    if (needed !== null) counts.set(id, { task: name, count: (counts.get(id)?.count ?? 0) + count, needed });
  };
  for (const head of heads) await add(head, 0);
  if (counts.size === 0) return [];

  const search = places.scan({ queues: [queue], places: ['queued'], maxCount: MAX_MESSAGES });
  for await (const message of search) await add(message, 1);
  const isExact = search.gaveUp.length === 0;
  // The search begins with the newest messages, so it may not have reached the first one.
  return [...counts.values()].map((each) => ({ ...each, isExact, count: Math.max(each.count, 1) }));
}
