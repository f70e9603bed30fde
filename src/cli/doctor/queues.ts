/** Finds queues that have waiting tasks but are paused or have no consumer. */
import type { Places } from '../../broker/places/places.ts';
import { linked, waitingCount, type Finding } from './finding.ts';

export interface QueueFacts {
  /** The number of waiting messages per queue. */
  readonly waiting: ReadonlyMap<string, number>;
  /** The queues that workers consume, or null if no worker replied. */
  readonly served: ReadonlySet<string> | null;
  readonly paused: ReadonlySet<string>;
}

export async function countWaiting(places: Places, queues: readonly string[]): Promise<Map<string, number>> {
  const counts = await places.count(queues);
  return new Map([...counts].map(([queue, { queued, limited }]) => [queue, queued + limited]));
}

export function queueFindings({ waiting, served, paused }: QueueFacts): Finding[] {
  const unconsumed = [...waiting].filter(
    ([queue, count]) => count > 0 && (paused.has(queue) || served?.has(queue) !== true),
  );
  const findings = unconsumed.map(([queue, count]) => {
    const tasks = waitingCount(count, count === 1 ? 'task waits' : 'tasks wait', { queue, state: 'due' });
    return linked('delays', 'unconsumed-queue', {
      subject: queue,
      counts: [tasks],
      summary: `${tasks.text} in queue "${queue}", which ${paused.has(queue) ? 'is paused' : 'no worker consumes'}`,
      fix: paused.has(queue) ? `resume it with celeriac queues resume ${queue}` : `start one with -Q ${queue}`,
    });
  });
  if (served !== null) return findings;
  return [
    linked('delays', 'no-workers', {
      summary: 'No worker replies, so no task runs',
      fix: 'start one, or check whether its event loop is blocked',
    }),
    ...findings,
  ];
}
