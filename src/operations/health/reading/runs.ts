/** Collects the runs of each task type from the history. */
import { isRunning, MAX_STEPS, type TaskRecord } from '../../../features/history/record.ts';
import type { TaskStatisticsRow } from '../../../features/history/statistics/task-statistics.ts';
import { latestOutcomes } from '../latest-outcomes.ts';
import type { Run, TaskSymptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

const OUTCOMES: Readonly<Record<string, Run['outcome']>> = {
  SUCCESS: 'succeeded',
  FAILURE: 'failed',
  RETRY: 'retried',
};

interface Collected {
  readonly runs: Run[];
  readonly running: TaskSymptoms['running'][number][];
  readonly arrivals: number[];
}

const empty = (): Collected => ({ runs: [], running: [], arrivals: [] });

/**
 * Failures are kept longer than successes, and also for workers without events. Those would distort the shares, so a
 * run counts only if its start was reported, and if it was stored since `sinceMs`, as the oldest event was.
 */
export function runsByName(
  tasks: readonly TaskRecord[],
  sinceMs: number,
  statistics: readonly TaskStatisticsRow[],
): TaskSymptoms[] {
  const latest = latestOutcomes(tasks, sinceMs);
  const byName = new Map([...latest.keys()].map((name) => [name, empty()]));
  for (const task of tasks) {
    const { id, name, atMs, steps } = task;
    if (name === undefined) continue;
    const type = byName.getOrInsertComputed(name, () => empty());
    // A failure before the first start was not a run, as with a dead letter that has been requeued since.
    const start = steps.findIndex((step) => step.state === 'STARTED' && step.isDerived !== true);
    const isReported = (task.recordedAtMs ?? atMs) >= sinceMs && start !== -1;
    if (isRunning(task)) type.running.push({ id, sinceMs: atMs, worker: task.worker });
    if (task.parentId === undefined) type.arrivals.push(task.sentAtMs ?? steps[0]?.atMs ?? atMs);
    const retriedSinceMs = isTrimmed(task) ? retryingSince(task) : null;
    for (const step of isReported ? steps.slice(start) : []) {
      const outcome = OUTCOMES[step.state];
      // A failure needs no attention once its task has succeeded, or another job has taken over.
      if (outcome === undefined || (outcome === 'failed' && ['SUCCESS', 'RESUMED'].includes(task.state))) continue;
      const seconds = outcome === 'succeeded' ? task.runtime : undefined;
      const { atMs: endMs, worker, exception } = step;
      type.runs.push({ id, outcome, seconds, atMs: endMs, worker, exception, retriedSinceMs });
    }
  }
  const rows = new Map(statistics.map((row) => [row.name, row]));
  return [...byName].map(([name, type]) => {
    type.runs.sort((a, b) => a.atMs - b.atMs);
    type.arrivals.sort((a, b) => a - b);
    return { name, ...type, latest: latest.get(name) ?? [], usual: usualIn(rows.get(name), type.runs.length) };
  });
}

const isTrimmed = ({ steps }: TaskRecord): boolean => steps.length >= MAX_STEPS;

/**
 * Returns when a call first retried, or null if it has not. The history keeps only the first step and the latest ones,
 * so the earlier retries are assumed to have had the pace of those that are kept.
 */
export function retryingSince(task: TaskRecord): number | null {
  const { steps, retries = 0 } = task;
  const kept = steps.filter(({ state }) => state === 'RETRY');
  const [firstMs, lastMs = 0] = [kept[0]?.atMs, kept.at(-1)?.atMs];
  if (firstMs === undefined) return null;
  if (!isTrimmed(task) || retries <= kept.length || kept.length < 2) return firstMs;
  const paceMs = (lastMs - firstMs) / (kept.length - 1);
  return Math.min(firstMs, Math.max(steps[0]?.atMs ?? 0, Math.round(firstMs - (retries - kept.length) * paceMs)));
}

/** Prefers the period before, because the present one includes the runs that are to be judged. */
function usualIn(row: TaskStatisticsRow | undefined, runs: number): TaskSymptoms['usual'] {
  if (row === undefined) return null;
  if (row.previous !== null && row.previous.succeeded >= THRESHOLDS.minRuns) return row.previous;
  return row.count > THRESHOLDS.factor * runs ? row : null;
}
