/**
 * The worker sends a task's retry and followers as the task itself would: it is the current task for receivers of signals,
 * and its trace continues.
 */
import type { ResultTuple } from '../../protocol/result-meta.ts';
import { runAsCurrent, TaskContext, type TaskRuntime } from '../../tasks/context/context.ts';
import { inTrace, isInstrumented } from '../../tasks/tracing/instruments.ts';
import type { Request } from '../request/request.ts';

/** @param children - what the task has sent so far */
export async function asTask<T>(
  request: Request,
  runtime: TaskRuntime,
  work: (context: TaskContext) => Promise<T>,
  children?: readonly ResultTuple[],
): Promise<T> {
  const taskRequest = { ...request.toTaskRequest(), ...(children === undefined ? {} : { children: [...children] }) };
  const context = new TaskContext(request.type.definition, taskRequest, runtime);
  context.trace = request.trace;
  const run = (): Promise<T> => runAsCurrent(context, () => work(context));
  return isInstrumented() ? inTrace(context.trace, run) : run();
}
