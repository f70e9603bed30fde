/**
 * Emits the signals of a task run, in the process that runs the task and with it as the current task. task_prerun is
 * emitted first. task_success, task_failure, task_retry and task_postrun are emitted between the hooks, after the
 * result is stored (hooks.ts).
 * Counterpart: celery/app/trace.py, 5.6.3.
 *
 * Differs from Celery: task_postrun is also emitted after the hard time limit, which kills a Python process before
 * it can do so.
 */
import { signals, type RunPayload } from '../signals/signals.ts';
import { runAsCurrent, type TaskContext } from './context/context.ts';
import { tracebackOf } from './outcome/failure.ts';
import { isRetry } from './outcome/predicates.ts';

const { taskPrerun, taskPostrun, taskSuccess, taskFailure, taskRetry, taskInternalError } = signals;

/** The signals that report a run's outcome. */
export const OUTCOME_SIGNALS = [taskPostrun, taskSuccess, taskFailure, taskRetry, taskInternalError] as const;

/** Emits task_prerun. Returns undefined if the signal has no receivers. */
export function emitPrerun(context: TaskContext): Promise<unknown> | undefined {
  if (!taskPrerun.isListened) return undefined;
  return runAsCurrent(context, () => taskPrerun.send(runOf(context), context.logger));
}

/** Returns true if any signal that reports a run's outcome has a receiver. */
export function hasOutcomeReceivers(): boolean {
  return (
    taskPostrun.isListened ||
    taskSuccess.isListened ||
    taskFailure.isListened ||
    taskRetry.isListened ||
    taskInternalError.isListened
  );
}

export function emitSuccess(task: TaskContext, result: unknown): Promise<unknown> | undefined {
  if (!taskSuccess.isListened) return undefined;
  return taskSuccess.send({ sender: task.name, taskId: task.request.id, task, result }, task.logger);
}

export function emitFailure(context: TaskContext, exception: unknown): Promise<unknown> | undefined {
  if (!taskFailure.isListened) return undefined;
  return taskFailure.send({ ...runOf(context), exception, traceback: tracebackOf(exception) }, context.logger);
}

export function emitRetry(task: TaskContext, reason: unknown): Promise<unknown> | undefined {
  if (!taskRetry.isListened || !isRetry(reason)) return undefined;
  return taskRetry.send({ sender: task.name, task, request: task.request, reason }, task.logger);
}

/** Emits task_internal_error, which reports that a hook threw. */
export function emitInternalError(context: TaskContext, exception: unknown): Promise<unknown> | undefined {
  if (!taskInternalError.isListened) return undefined;
  const { sender, taskId, args, kwargs } = runOf(context);
  return taskInternalError.send({ sender, taskId, args, kwargs, exception }, context.logger);
}

export function emitPostrun(context: TaskContext, state: string, retval: unknown): Promise<unknown> | undefined {
  if (!taskPostrun.isListened) return undefined;
  return taskPostrun.send({ ...runOf(context), retval, state }, context.logger);
}

function runOf(task: TaskContext): RunPayload {
  const { id, args, kwargs } = task.request;
  return { sender: task.name, taskId: id, task, args, kwargs };
}
