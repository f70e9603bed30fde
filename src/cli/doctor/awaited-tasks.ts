/** Finds tasks that wait in a queue whose workers do not have them, usually because the Python worker is down. */
import { readMessage } from '../../broker/places/place.ts';
import type { Places } from '../../broker/places/places.ts';
import { describeNeeded, neededWorker, type NeededWorkerPorts } from '../../client/operations/needed-worker.ts';
import { linked, type Finding } from './finding.ts';

export interface AwaitedTaskPorts extends NeededWorkerPorts {
  readonly places: Places;
  /** Returns these workers' replies to `registered`, by node name. */
  readonly registered: (nodes: readonly string[]) => Promise<Readonly<Record<string, unknown>> | null>;
}

/**
 * Examines the first message of each list. That is enough, because workers take their own tasks from behind the others,
 * which therefore collect at the front.
 *
 * @param consumers - the responding workers of each queue that has messages
 */
export async function awaitedTaskFindings(
  ports: AwaitedTaskPorts,
  consumers: ReadonlyMap<string, readonly string[]>,
): Promise<Finding[]> {
  const nodes = [...new Set([...consumers.values()].flat())];
  const registered = nodes.length === 0 ? null : await ports.registered(nodes);
  if (registered === null) return [];
  const findings: Finding[] = [];
  for (const [queue, workers] of consumers) {
    const replies = workers.map((node) => registered[node]);
    const heads = await ports.places.heads(queue);
    for (const task of new Set(heads.flatMap(({ raw }) => readMessage(raw)?.taskName ?? []))) {
      const needed = await neededWorker(ports, { queue, task }, replies);
      if (needed === null) continue;
      const summary = `Task ${task} in queue "${queue}" waits for ${describeNeeded(needed)}`;
      const fix = `no responding worker of the queue has it. Start one with -Q ${queue}`;
      findings.push(linked('delays', 'unconsumed-queue', { subject: queue, summary, fix }));
    }
  }
  return findings;
}
