/** Finds how the latest run of each task name has ended, for the list of schedules and for their conditions. */
import type { TaskRecord } from '../../features/history/record.ts';
import { THRESHOLDS } from './thresholds.ts';

export interface LatestOutcome extends Pick<TaskRecord, 'id' | 'state' | 'atMs' | 'exception' | 'revokeReason'> {
  /** False if a later success may have gone unseen. Failures are kept longer, and also for workers without events. */
  readonly isReported: boolean;
}

const OUTCOMES: ReadonlySet<string> = new Set(['SUCCESS', 'FAILURE', 'REVOKED', 'LOST', 'IGNORED']);

/** @param sinceMs - the time of the oldest recorded event */
export function latestOutcomes(tasks: Iterable<TaskRecord>, sinceMs: number): Map<string, LatestOutcome> {
  const latest = new Map<string, TaskRecord>();
  for (const task of tasks) {
    if (!OUTCOMES.has(task.state)) continue;
    // A task that has replaced itself ends under another name than it was sent with.
    for (const name of [task.name, task.steps[0]?.name])
      if (name !== undefined && task.atMs >= (latest.get(name)?.atMs ?? 0)) latest.set(name, task);
  }
  const isReported = ({ recordedAtMs, atMs, steps }: TaskRecord): boolean =>
    (recordedAtMs ?? atMs) >= sinceMs &&
    steps.some(({ state, isDerived }) => isDerived !== true && state !== 'FAILURE' && state !== 'PENDING');
  return new Map([...latest].map(([name, task]) => [name, { ...task, isReported: isReported(task) }]));
}

/** True if a run that was sent at `sentMs` may have succeeded unseen. */
export function mayBeOutdated({ isReported, atMs }: LatestOutcome, sentMs: number | null): boolean {
  return !isReported && atMs + THRESHOLDS.clockSkewMs < (sentMs ?? Infinity);
}
