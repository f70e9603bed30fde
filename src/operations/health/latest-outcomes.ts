/** Finds how the latest run of each task name has ended. */
import type { TaskRecord } from '../../features/history/record.ts';
import type { Past } from '../base/past.ts';

const OUTCOMES: ReadonlySet<string> = new Set(['SUCCESS', 'FAILURE', 'REVOKED', 'LOST', 'IGNORED']);
const MAX_CLOCK_SKEW_MS = 5000;

export function latestOutcomes(past: Past): Map<string, TaskRecord> {
  const latest = new Map<string, TaskRecord>();
  for (const task of past.tasks()) {
    if (!OUTCOMES.has(task.state)) continue;
    // A task that has replaced itself ends under another name than it was sent with.
    for (const name of [task.name, task.steps[0]?.name])
      if (name !== undefined && task.atMs >= (latest.get(name)?.atMs ?? 0)) latest.set(name, task);
  }
  return latest;
}

/** True if a run that was sent at `sentMs` may have succeeded unseen. A worker without events leaves only its failures. */
export function mayBeOutdated({ steps, atMs }: TaskRecord, sentMs: number | null): boolean {
  return (
    steps.every(({ state }) => state === 'FAILURE' || state === 'PENDING') &&
    atMs + MAX_CLOCK_SKEW_MS < (sentMs ?? Infinity)
  );
}
