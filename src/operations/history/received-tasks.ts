/** Lists all tasks that one worker process has received, with their present states. */
import type { TaskRecord, TaskStep } from '../../features/history/record.ts';
import { senderOf, type WorkerProcess } from '../../features/history/roster.ts';
import type { Past } from '../base/past.ts';
import { taskInRoster } from './departed-workers.ts';

const STAGES = ['running', 'waiting', 'ended'] as const;

export interface ReceivedTask {
  readonly task: TaskRecord;
  /** How far the process came with the task. */
  readonly stage: (typeof STAGES)[number];
  /** When the task reached that stage, in Unix milliseconds. */
  readonly atMs: number;
}

/** Returns the tasks in the order of `STAGES`, and within a stage the latest first. */
export function receivedTasks(process: WorkerProcess, past: Past): ReceivedTask[] {
  // The step PENDING names the sender, which can be a worker that never received the task.
  const isOwn = (step: TaskStep): boolean =>
    step.worker === process.name &&
    step.state !== 'PENDING' &&
    step.isDerived !== true &&
    senderOf(past.workers, step) === process;
  const byId = new Map<string, ReceivedTask>();
  // The roster keeps the unfinished tasks after their events have left the history.
  for (const { id, wasRunning, atMs } of process.tasks ?? []) {
    const task = past.task(id) ?? taskInRoster([process], id);
    if (task !== undefined) byId.set(id, { task, stage: wasRunning ? 'running' : 'waiting', atMs });
  }
  for (const task of past.tasks()) {
    const at = task.steps.findLastIndex(isOwn);
    const step = task.steps[at];
    if (step === undefined || byId.has(task.id)) continue;
    // A run can end without an event, as after Ignore.
    const isRunning =
      step.state === 'STARTED' &&
      step.isSuspended !== true &&
      (task.steps[at + 1]?.atMs ?? Infinity) >= process.lastSeenMs;
    const stage = isRunning ? 'running' : step.state === 'RECEIVED' ? 'waiting' : 'ended';
    byId.set(task.id, { task, stage, atMs: step.atMs });
  }
  return [...byId.values()].sort((a, b) => STAGES.indexOf(a.stage) - STAGES.indexOf(b.stage) || b.atMs - a.atMs);
}
