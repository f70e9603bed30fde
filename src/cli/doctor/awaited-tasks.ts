/** Finds tasks that wait in a queue whose workers do not have them, usually because the Python worker is down. */
import { neededTask, readMessage, type Message } from '../../broker/places/place.ts';
import type { Places } from '../../broker/places/places.ts';
import {
  describeNeeded,
  neededWorker,
  type NeededWorker,
  type NeededWorkerPorts,
} from '../../operations/base/needed-worker.ts';
import { linked, waitingCount, type Finding } from './finding.ts';

export interface AwaitedTaskPorts extends NeededWorkerPorts {
  readonly places: Places;
  /** Returns the workers' replies to `registered`, by node name. */
  readonly registered: () => Promise<ReadonlyMap<string, unknown>>;
}

/** Maximum number of messages that are counted in each list. */
const MAX_MESSAGES = 1000;
/** Maximum number of task names that are reported for each queue. */
const MAX_NAMES = 20;

/**
 * Reads a queue only if the first message of one of its lists waits for a worker. That is enough, because workers take
 * their own tasks from behind the others, which therefore collect at the front.
 *
 * @param consumers - the responding workers of each queue that has messages
 */
export async function awaitedTaskFindings(
  ports: AwaitedTaskPorts,
  consumers: ReadonlyMap<string, readonly string[]>,
): Promise<Finding[]> {
  if ([...consumers.values()].flat().length === 0) return [];
  const registered = await ports.registered();
  const findings: Finding[] = [];
  for (const [queue, workers] of consumers) {
    const replies = new Map(workers.map((node) => [node, registered.get(node)]));
    findings.push(...(await findingsOf(ports, queue, replies)));
  }
  return findings;
}

async function findingsOf(
  ports: AwaitedTaskPorts,
  queue: string,
  replies: ReadonlyMap<string, unknown>,
): Promise<Finding[]> {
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
  for (const head of (await ports.places.heads(queue)).flatMap(({ raw }) => readMessage(raw) ?? [])) await add(head, 0);
  if (counts.size === 0) return [];

  const search = ports.places.scan({ queues: [queue], places: ['queued'], maxCount: MAX_MESSAGES });
  for await (const message of search) await add(message, 1);
  const atLeast = search.gaveUp.length > 0 ? 'at least ' : '';
  // The search begins with the newest messages, so it may not have reached the first one.
  const awaited = [...counts.values()].map((each) => ({ ...each, count: Math.max(each.count, 1) }));
  return [...new Set(awaited.map(({ needed }) => needed))].map((needed) => {
    const tasks = awaited.filter((each) => each.needed === needed).sort((a, b) => b.count - a.count);
    const total = tasks.reduce((sum, { count }) => sum + count, 0);
    const filter = { queue, state: 'queued' };
    const names = tasks
      .slice(0, MAX_NAMES)
      .map(({ task, count }) => waitingCount(count, `of ${task}`, { ...filter, name: task }));
    const more = tasks.length > MAX_NAMES ? `, and calls of ${tasks.length - MAX_NAMES} more` : '';
    const all = waitingCount(
      total,
      total === 1 ? 'task waits' : 'tasks wait',
      tasks.length === 1 ? (names[0]?.filter ?? filter) : filter,
    );
    return linked('delays', 'unconsumed-queue', {
      subject: queue,
      counts: [all, ...names],
      summary: `In queue "${queue}", ${atLeast}${all.text} for ${describeNeeded(needed)} (${names.map(({ text }) => text).join(', ')}${more})`,
      fix: `no responding worker of the queue can run ${total === 1 ? 'it' : 'them'}. Start one with -Q ${queue}`,
    });
  });
}
