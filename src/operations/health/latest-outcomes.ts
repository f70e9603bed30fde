/** Finds how the latest run of each periodic task has ended, for the list of schedules and for their conditions. */
import type { EntryOverview } from '../../beat/overview.ts';
import type { TaskRecord } from '../../features/history/record.ts';
import { THRESHOLDS } from './thresholds.ts';

export interface LatestOutcome extends Pick<
  TaskRecord,
  'id' | 'state' | 'atMs' | 'exception' | 'revokeReason' | 'periodicTask'
> {
  /** False if a later success may have gone unseen. Failures are kept longer, and also for workers without events. */
  readonly isReported: boolean;
}

const OUTCOMES: ReadonlySet<string> = new Set(['SUCCESS', 'FAILURE', 'REVOKED', 'LOST', 'IGNORED']);

/**
 * Returns for each task name the latest run of each entry, and the latest of the runs that name no entry.
 * @param sinceMs - the time of the oldest recorded event
 */
export function latestOutcomes(tasks: Iterable<TaskRecord>, sinceMs: number): Map<string, LatestOutcome[]> {
  const latest = new Map<string, Map<string | undefined, TaskRecord>>();
  for (const task of tasks) {
    if (!OUTCOMES.has(task.state)) continue;
    // A task that has replaced itself ends under another name than it was sent with.
    for (const name of [task.name, task.steps[0]?.name]) {
      const byEntry = name === undefined ? undefined : latest.getOrInsertComputed(name, () => new Map());
      if (task.atMs >= (byEntry?.get(task.periodicTask)?.atMs ?? 0)) byEntry?.set(task.periodicTask, task);
    }
  }
  const isReported = ({ recordedAtMs, atMs, steps }: TaskRecord): boolean =>
    (recordedAtMs ?? atMs) >= sinceMs &&
    steps.some(({ state, isDerived }) => isDerived !== true && state !== 'FAILURE' && state !== 'PENDING');
  const outcomeOf = (task: TaskRecord): LatestOutcome => ({ ...task, isReported: isReported(task) });
  return new Map([...latest].map(([name, byEntry]) => [name, [...byEntry.values()].map(outcomeOf)]));
}

/**
 * Returns null if it is unknown how the entry's latest run has ended. Python's beat and workers name no entry, so such a
 * run counts for an entry that is the only one with its task.
 * @param latest - the outcomes of the entry's task
 */
export function outcomeOfEntry(
  { name, task, lastRunAt }: EntryOverview,
  entries: readonly EntryOverview[],
  latest: readonly LatestOutcome[] = [],
): LatestOutcome | null {
  const [own, unnamed] = [name, undefined].map((entry) => latest.find(({ periodicTask }) => periodicTask === entry));
  const mayBeLater = unnamed !== undefined && (own === undefined || own.atMs < Math.min(unnamed.atMs, lastRunAt ?? 0));
  if (mayBeLater && entries.some((other) => other.task === task && other.name !== name)) return null;
  const run = mayBeLater ? unnamed : own;
  return run === undefined || mayBeOutdated(run, lastRunAt) ? null : run;
}

/** True if a run that was sent at `sentMs` may have succeeded unseen. */
export function mayBeOutdated({ isReported, atMs }: LatestOutcome, sentMs: number | null): boolean {
  return !isReported && atMs + THRESHOLDS.clockSkewMs < (sentMs ?? Infinity);
}
