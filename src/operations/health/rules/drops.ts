/** The condition of task types whose calls end without a run. Their queue stays empty, and none of their runs fails. */
import { pluralize } from '../../../util/values/pluralize.ts';
import { condition, taskCount, type Condition } from '../condition.ts';
import type { Drop, Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { MAX_LINKED, recentOf } from './tasks.ts';

const REASONS = {
  expired: {
    cause: 'they have expired',
    next: "compare their expiry with their wait in the queue, and the senders' clocks with the workers'",
  },
  unregistered: {
    cause: 'their worker does not have the task',
    next: 'deploy the task to all workers of its queue, or correct its name or route. Then check the dead letters',
  },
} as const;

export function dropConditions({ drops = [], tasks = [], nowMs }: Symptoms): Condition[] {
  const byName = new Map<string | null, Drop[]>();
  for (const drop of drops) {
    if (nowMs - drop.atMs > THRESHOLDS.staleMs) continue;
    if (!byName.has(drop.name)) byName.set(drop.name, []);
    byName.get(drop.name)?.push(drop);
  }
  return [...byName].flatMap(([name, own]) => {
    const [first, last] = [own[0], own.at(-1)] as [Drop, Drop];
    // Calls without a name may be of any type.
    const runs = tasks.flatMap((task) => (name === null || task.name === name ? task.runs : []));
    const recent = recentOf(
      [...own, ...runs].sort((a, b) => a.atMs - b.atMs),
      nowMs,
    );
    const dropped = recent.filter((each) => 'reason' in each);
    const share = dropped.length / recent.length;
    if (dropped.length < THRESHOLDS.minRuns || share < THRESHOLDS.minShare) return [];
    if (last.atMs - first.atMs < THRESHOLDS.dropMs) return [];
    const ids = own.filter(({ reason }) => reason === last.reason).map(({ id }) => id);
    const calls = taskCount(pluralize(Math.min(ids.length, MAX_LINKED), 'call'), ids.slice(-MAX_LINKED));
    const { cause, next } = REASONS[last.reason];
    return condition('dropped-task', share >= THRESHOLDS.criticalShare ? 'critical' : 'warning', {
      ...{ cost: 'loses', subject: name, sinceMs: first.atMs, affected: own.length, counts: [calls], next },
      summary: `${ids.length > MAX_LINKED ? 'Over ' : ''}${calls.text}${name === null ? '' : ` of ${name}`} did not run, because ${cause}`,
    });
  });
}
