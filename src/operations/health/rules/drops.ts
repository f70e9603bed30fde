/** The condition of task types whose calls end without a run. Their queue stays empty, and none of their runs fails. */
import { pluralize } from '../../../util/values/pluralize.ts';
import { condition, taskCount, type Condition } from '../condition.ts';
import type { Drop, Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { MAX_LINKED, recentOf } from './tasks.ts';

const MAX_WORKERS = 5;

const DEPLOY = 'deploy the task to all workers of its queue, or correct its name or route';
const RESEND = 'the task runs there now. Send the calls again as new tasks, unless that is done';
const NAMING = '. To see which task it is, set task_send_sent_event in the senders';
const ADVICE: Readonly<Record<Drop['reason'], string>> = {
  expired: "compare their expiry with their wait in the queue, and the senders' clocks with the workers'",
  unregistered: `${DEPLOY}. Then requeue its dead letters`,
  discarded: `${DEPLOY}. Then send the calls again as new tasks, because a Python worker keeps nothing of them`,
};

export function dropConditions({ drops = [], tasks = [], nowMs }: Symptoms): Condition[] {
  const fresh = drops.filter(({ atMs }) => nowMs - atMs <= THRESHOLDS.staleMs);
  return [...Map.groupBy(fresh, ({ name }) => name)].flatMap(([name, own]) => {
    const [first, last] = [own[0], own.at(-1)] as [Drop, Drop];
    // Calls without a name may be of any type.
    const runs = tasks.flatMap((task) => (name === null || task.name === name ? task.runs : []));
    const ends = [...own, ...runs].sort((a, b) => a.atMs - b.atMs);
    const recent = recentOf(ends, nowMs);
    const dropped = recent.filter((each) => 'reason' in each);
    const share = dropped.length / recent.length;
    const isLasting = dropped.length >= THRESHOLDS.minRuns && last.atMs - first.atMs >= THRESHOLDS.dropMs;
    // A discarded call is lost, and no dead letter reports it. So a single one counts.
    const isLoss = dropped.some(({ reason }) => reason === 'discarded');
    // Calls without a name may be all the calls of one type, however busy the others are.
    const isUnnamed = name === null && goesOn(own, nowMs);
    if (!isLoss && !isUnnamed && !(isLasting && share >= THRESHOLDS.minShare)) return [];
    const reason = isLoss ? 'discarded' : last.reason;
    const alike = own.filter((drop) => drop.reason === reason);
    const ids = alike.map(({ id }) => id);
    const calls = taskCount(pluralize(Math.min(ids.length, MAX_LINKED), 'call'), ids.slice(-MAX_LINKED));
    const cause = reason === 'expired' ? 'they have expired' : lackOf(alike);
    // Nothing shows whether the calls were sent again, so the row remains as a note once their workers have the task.
    const ranAtMs = new Map(runs.map(({ worker, atMs }) => [worker, atMs]));
    const isDeployed = isLoss && alike.every(({ worker, atMs }) => (ranAtMs.get(worker ?? '') ?? 0) > atMs);
    const severity = isDeployed ? 'info' : isLasting && share >= THRESHOLDS.criticalShare ? 'critical' : 'warning';
    const next = isDeployed ? RESEND : `${ADVICE[reason]}${name === null && reason === 'expired' ? NAMING : ''}`;
    return condition('dropped-task', severity, {
      ...{ cost: 'loses', subject: name, sinceMs: first.atMs, affected: own.length, counts: [calls], next },
      summary: `${ids.length > MAX_LINKED ? 'Over ' : ''}${calls.text}${name === null ? '' : ` of ${name}`} did not run, because ${cause}`,
    });
  });
}

/** True if the drops have lasted, and the next one is not overdue at their pace. */
function goesOn(drops: readonly Drop[], nowMs: number): boolean {
  const recent = recentOf(drops, nowMs);
  const [firstMs = nowMs, lastMs = 0] = [recent[0]?.atMs, recent.at(-1)?.atMs];
  if (recent.length < THRESHOLDS.minRuns || lastMs - firstMs < THRESHOLDS.dropMs) return false;
  return nowMs - lastMs <= Math.max(THRESHOLDS.recentMs, (2 * (lastMs - firstMs)) / (recent.length - 1));
}

/** Names the workers that lack the task, the latest first. */
function lackOf(drops: readonly Drop[]): string {
  const names = [...new Set(drops.toReversed().map(({ worker }) => worker ?? 'a worker'))];
  const named = `${names.slice(0, MAX_WORKERS).join(', ')}${names.length > MAX_WORKERS ? ' and others' : ''}`;
  return `${named} did not have the task`;
}
