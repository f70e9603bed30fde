/** Describes the workers that have left, and what became of their tasks. */
import type { TaskRecord, TaskStep } from '../../features/history/record.ts';
import { senderOf, type Departure, type UnfinishedTask, type WorkerProcess } from '../../features/history/roster.ts';
import { pluralize } from '../../util/values/pluralize.ts';
import { counted, say } from '../base/counted-text.ts';
import type { Past } from '../base/past.ts';
import type { Unknown } from '../workflow/workflow-types.ts';

/** A worker process that has stopped, died or no longer replies, with the tasks that it had not finished. */
export interface DepartedWorker {
  /** Identifies one process. A worker that restarts under the same name gets another id. */
  readonly id: string;
  /** The worker's node name, such as `celery@host`. */
  readonly name: string;
  /** `node` for a celeriac worker, `python` for a Celery worker, or null if it is not known. */
  readonly language: 'node' | 'python' | null;
  /** The id of the worker's main process on its host. */
  readonly pid: number;
  /**
   * How the worker left: it died (`lost`), shut down (`stopped`), left unobserved (`gone`), or may only be busy in
   * Python's `solo` pool (`silent`).
   */
  readonly status: Departure;
  /** Time of its last sign of life, in Unix milliseconds. */
  readonly sinceMs: number;
  /** True if a worker with this name runs now. */
  readonly isBack: boolean;
  /** True if a worker with this name runs now, or has since started and shut down. */
  readonly wasRestarted: boolean;
  /** Number of running tasks in its last heartbeat, or null if it sent none. */
  readonly active: number | null;
  /** The tasks that it was running or had prefetched. */
  readonly tasks: readonly UnfinishedTask[];
  /** The information that is missing from this report, and the settings that would provide it. */
  readonly unknowns: readonly Unknown[];
}

/** Maximum number of tasks that are kept for a worker. Running tasks come before prefetched ones. */
const MAX_TASKS = 200;
/** A worker and its successor can seem to overlap for this long, because start times are derived from uptimes. */
const MAX_OVERLAP_MS = 5000;
/** How long a lost worker stays in the list of workers and among the warnings. */
const RECENT_MS = 86_400_000;

const SHARED_NAME: Unknown = {
  text: 'Another worker had the same name, and events do not say which of them had a task. So tasks may be missing here, or be those of the other one.',
  setting: null,
};

export function isRecentlyLost({ status, sinceMs }: DepartedWorker): boolean {
  return status === 'lost' && Date.now() - sinceMs < RECENT_MS;
}

/** Returns the workers that have left and were not dismissed, the latest first. */
export function departedWorkers(past: Past): DepartedWorker[] {
  const online = new Set(past.workers.filter(({ status }) => status === 'online').map(({ name }) => name));
  const departed = past.workers.filter(({ status, isDismissed }) => status !== 'online' && isDismissed !== true);
  return [...unfinishedTasks(departed, past.workers, past)]
    .map(([process, tasks]) => {
      const { id, name, language, pid, status, lastSeenMs: sinceMs, active } = process;
      const isShared = past.workers.some((other) => ranBeside(process, other));
      const hasStoppedSince = past.workers.some(
        (other) =>
          other.name === name &&
          other.status === 'stopped' &&
          (other.startedMs ?? 0) > sinceMs - MAX_OVERLAP_MS &&
          other.lastSeenMs > sinceMs,
      );
      return {
        ...{ id, name, language, pid, sinceMs, active, tasks },
        status: status as Departure,
        isBack: online.has(name),
        wasRestarted: online.has(name) || hasStoppedSince,
        unknowns: status === 'stopped' ? [] : isShared ? [SHARED_NAME] : unknownsOf(process, tasks),
      };
    })
    .sort((a, b) => b.sinceMs - a.sinceMs);
}

/**
 * Returns the tasks that each of the departed processes had not finished, with their present states.
 * @param processes - all processes, in the order in which they came online
 */
export function unfinishedTasks(
  departed: readonly WorkerProcess[],
  processes: readonly WorkerProcess[],
  past: Past,
): Map<WorkerProcess, UnfinishedTask[]> {
  const byProcess = new Map(departed.map((process) => [process, [...(process.tasks ?? [])]]));
  const names = new Set(departed.filter(({ tasks }) => tasks === null).map(({ name }) => name));
  for (const task of names.size === 0 ? [] : past.tasks()) {
    for (const [at, step] of task.steps.entries()) {
      if (!names.has(step.worker) || !isLeftOpen(step, task.steps[at + 1])) continue;
      const process = senderOf(processes, step);
      if (process?.tasks !== null || !wasInterrupted(process, step, task.steps[at + 1])) continue;
      const { id, name = null } = task;
      byProcess
        .get(process)
        ?.push({ id, name, wasRunning: step.state === 'STARTED', atMs: step.atMs, ...stateOf(task) });
    }
  }
  const updated = (known: UnfinishedTask): UnfinishedTask => {
    const task = past.task(known.id);
    return task === undefined ? known : { ...known, ...stateOf(task) };
  };
  for (const [process, tasks] of byProcess) {
    tasks.sort((a, b) => Number(b.wasRunning) - Number(a.wasRunning));
    byProcess.set(process, tasks.slice(0, MAX_TASKS).map(updated));
  }
  return byProcess;
}

/** Counts the runs that a process had at its last heartbeat, and whose end it still reported. */
export function countFinishedActive({ name, active, activeAtMs }: WorkerProcess, past: Past): number {
  if (!active || activeAtMs === undefined) return 0;
  let count = 0;
  for (const { steps } of past.tasks()) {
    const at = steps.findLastIndex(
      ({ state, worker, atMs }) => state === 'STARTED' && worker === name && atMs <= activeAtMs,
    );
    const [start, end] = [steps[at], steps[at + 1]];
    if (start !== undefined && end !== undefined && end.atMs >= activeAtMs && !isLeftOpen(start, end)) count += 1;
  }
  return count;
}

/** Returns what the roster knows of a task whose events have left the history. */
export function taskInRoster(processes: readonly WorkerProcess[], taskId: string): TaskRecord | undefined {
  for (const { name: runner, tasks, lastSeenMs: atMs } of processes.toReversed()) {
    const task = tasks?.find(({ id }) => id === taskId);
    if (task === undefined) continue;
    const { name, state, worker, note, reason } = task;
    const steps: TaskStep[] = [{ state: task.wasRunning ? 'STARTED' : 'RECEIVED', atMs: task.atMs, worker: runner }];
    if (state !== steps[0]?.state) steps.push({ state, atMs, worker: worker ?? '', isDerived: true });
    const facts = { ...(name !== null && { name }), ...(note !== null && { note }), ...(reason && { reason }) };
    return { id: taskId, state, atMs, recordedAtMs: atMs, worker, steps, ...facts };
  }
  return undefined;
}

function stateOf(task: TaskRecord): Pick<UnfinishedTask, 'state' | 'worker' | 'note' | 'reason'> {
  return { state: task.state, worker: task.worker, note: task.note ?? null, reason: task.reason };
}

/** True if a worker had the task, and has not reported what followed. */
function isLeftOpen(step: TaskStep, next: TaskStep | undefined): boolean {
  if ((step.state !== 'STARTED' && step.state !== 'RECEIVED') || step.isSuspended === true) return false;
  if (next === undefined || next.worker !== step.worker || next.isDerived === true) return true;
  return next.state === 'RECEIVED' || next.state === 'PENDING' || next.state === step.state;
}

function wasInterrupted(process: WorkerProcess, step: TaskStep, next: TaskStep | undefined): boolean {
  // A celeriac worker leaves waiting tasks in Redis, and a worker that shuts down requeues those it has prefetched.
  if (step.state === 'RECEIVED' && (process.language === 'node' || process.status === 'stopped')) return false;
  return next === undefined || next.atMs > process.lastSeenMs;
}

/** True if two processes had the same name at the same time. */
function ranBeside(one: WorkerProcess, other: WorkerProcess): boolean {
  if (one === other || one.name !== other.name || one.startedMs === null || other.startedMs === null) return false;
  return Math.min(one.lastSeenMs, other.lastSeenMs) - Math.max(one.startedMs, other.startedMs) > MAX_OVERLAP_MS;
}

function unknownsOf({ active, finishedActive = 0 }: WorkerProcess, tasks: readonly UnfinishedTask[]): Unknown[] {
  const ids = tasks.map(({ id }) => id);
  const all = counted('tasks', `${ids.length}`, ids.length, ids);
  if (ids.length >= MAX_TASKS) return [{ ...say`Only the first ${all} of its tasks are listed.`, setting: null }];
  const setting = 'worker_send_task_events';
  if (active === null && tasks.length === 0)
    return [{ text: 'It sent no heartbeats, and no event shows a task that it had not finished.', setting }];
  const running = tasks.flatMap(({ id, wasRunning }) => (wasRunning ? id : []));
  if (active === null || active <= running.length + finishedActive) return [];
  const reported = counted('tasks', pluralize(active, 'running task'), active, running);
  const named = counted('tasks', `${running.length}`, running.length, running);
  const others = 'The others finished just before it left, or their events were not sent or not kept.';
  return [{ ...say`Its last heartbeat counted ${reported}, and events name ${named}. ${others}`, setting }];
}
