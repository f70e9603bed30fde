/** Finds the workers whose clocks are wrong, and corrects the times that they have reported. */
import type { TaskRecord } from '../../../features/history/record.ts';
import type { WorkerProcess } from '../../../features/history/roster.ts';
import type { WorkerClock } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

export function clocksOf(workers: readonly WorkerProcess[]): WorkerClock[] {
  return workers.flatMap(({ name, status, clockOffsetMs: offsetMs }) =>
    status === 'online' && offsetMs !== undefined ? [{ name, offsetMs }] : [],
  );
}

/**
 * Returns the tasks with the times of a worker whose clock is behind moved forward. Otherwise its runs would seem to
 * hang, and its failures to be long past. A worker without heartbeats shows its offset only by when its events were
 * stored.
 */
export function withCorrectedTimes(tasks: Iterable<TaskRecord>, workers: readonly WorkerProcess[]): TaskRecord[] {
  const offsets = new Map(clocksOf(workers).map(({ name, offsetMs }) => [name, offsetMs]));
  return Array.from(tasks, (task) => {
    const last = task.steps.at(-1);
    if (last === undefined || last.isDerived === true) return task;
    const lagMs = Math.max((task.recordedAtMs ?? 0) - last.atMs, -(offsets.get(last.worker) ?? 0));
    if (lagMs <= THRESHOLDS.clockSkewMs) return task;
    const steps = task.steps.map((step) => (step.worker === last.worker ? { ...step, atMs: step.atMs + lagMs } : step));
    return { ...task, steps, atMs: task.atMs + ((task.worker ?? last.worker) === last.worker ? lagMs : 0) };
  });
}
