/**
 * Runs worker code in a task's context. Retries and follow-up tasks are sent this way, so that signal receivers see the
 * task as the current task and its trace continues.
 */
import { continueCanvas } from '../../protocol/canvas-time.ts';
import type { ResultTuple } from '../../protocol/result-meta.ts';
import { runAsCurrent, createContext, type TaskContext, type TaskRuntime } from '../../tasks/context/context.ts';
import { inTrace, isInstrumented } from '../../tasks/tracing/instruments.ts';
import type { Request } from '../request/request.ts';
import { receiveRequest } from '../../tasks/received-request.ts';

/** @param children - the tasks that this task has sent so far. */
export async function runInTaskContext<T>(
  request: Request,
  runtime: TaskRuntime,
  work: (context: TaskContext) => Promise<T>,
  children?: readonly ResultTuple[],
): Promise<T> {
  const taskRequest = { ...request.toTaskRequest(), ...(children === undefined ? {} : { children: [...children] }) };
  receiveRequest(taskRequest);
  const context = createContext(request.type.definition, taskRequest, runtime);
  context.trace = request.trace;
  const run = (): Promise<T> => runAsCurrent(context, () => work(context));
  return isInstrumented() ? inTrace(context.trace, run) : run();
}

/** Like `runInTaskContext`, for work whose messages continue the task's canvas. */
export function runInCanvas<T>(
  request: Request,
  runtime: TaskRuntime,
  work: (context: TaskContext) => Promise<T>,
  children?: readonly ResultTuple[],
): Promise<T> {
  const continuing = (context: TaskContext): Promise<T> => {
    continueCanvas(context, request.startedAt && request.startedAt * 1000);
    return work(context);
  };
  return runInTaskContext(request, runtime, continuing, children);
}
