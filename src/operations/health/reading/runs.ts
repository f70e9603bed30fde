/** Collects the runs of each task type from the history. */
import type { TaskRecord } from '../../../features/history/record.ts';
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
    const { id, name, state, atMs, steps } = task;
    if (name === undefined) continue;
    let type = byName.get(name);
    if (type === undefined) byName.set(name, (type = empty()));
    // A failure before the first start was not a run, as with a dead letter that has been requeued since.
    const start = steps.findIndex((step) => step.state === 'STARTED' && step.isDerived !== true);
    const isReported = (task.recordedAtMs ?? atMs) >= sinceMs && start !== -1;
    if (state === 'STARTED') type.running.push({ id, sinceMs: atMs, worker: task.worker });
    if (task.parentId === undefined) type.arrivals.push(task.sentAtMs ?? steps[0]?.atMs ?? atMs);
    for (const step of isReported ? steps.slice(start) : []) {
      const outcome = OUTCOMES[step.state];
      if (outcome === undefined) continue;
      const seconds = outcome === 'succeeded' ? task.runtime : undefined;
      type.runs.push({ id, outcome, seconds, atMs: step.atMs, worker: step.worker, exception: step.exception });
    }
  }
  const rows = new Map(statistics.map((row) => [row.name, row]));
  return [...byName].map(([name, type]) => {
    type.runs.sort((a, b) => a.atMs - b.atMs);
    type.arrivals.sort((a, b) => a - b);
    return { name, ...type, latest: latest.get(name) ?? null, usual: usualIn(rows.get(name), type.runs.length) };
  });
}

/** Prefers the period before, because the present one includes the runs that are to be judged. */
function usualIn(row: TaskStatisticsRow | undefined, runs: number): TaskSymptoms['usual'] {
  if (row === undefined) return null;
  if (row.previous !== null && row.previous.succeeded >= THRESHOLDS.minRuns) return row.previous;
  return row.count > THRESHOLDS.factor * runs ? row : null;
}
