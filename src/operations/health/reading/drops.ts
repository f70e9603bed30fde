/** Collects the calls that a worker has taken, but not run. A deliberate revoke is not among them. */
import { NOT_REGISTERED } from '../../../features/history/changes.ts';
import type { TaskRecord } from '../../../features/history/record.ts';
import type { WorkerProcess } from '../../../features/history/roster.ts';
import type { Drop } from '../symptoms.ts';

/** @param workers - in the order in which they came online */
export function dropsIn(tasks: Iterable<TaskRecord>, workers: readonly WorkerProcess[] = []): Drop[] {
  const drops: Drop[] = [];
  for (const { id, name = null, atMs, state, steps, worker, revokeReason, exception = '' } of tasks) {
    if (revokeReason === 'expired') drops.push({ id, name, atMs, worker, reason: 'expired' });
    if (state !== 'FAILURE' || steps.some((step) => step.state === 'STARTED' && step.isDerived !== true)) continue;
    const match = NOT_REGISTERED.exec(exception);
    if (match === null) continue;
    const namesakes = workers.filter((each) => each.name === worker);
    const { language } = namesakes.findLast(({ fromMs }) => fromMs <= atMs) ?? namesakes[0] ?? {};
    const reason = language === 'python' ? 'discarded' : 'unregistered';
    drops.push({ id, name: match[1] ?? name, atMs, worker, reason });
  }
  return drops.sort((a, b) => a.atMs - b.atMs);
}
