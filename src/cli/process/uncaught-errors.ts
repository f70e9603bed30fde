/**
 * Handles unhandled rejections and uncaught exceptions, which would normally terminate the Node.js process.
 *
 *   the error                            what happens
 *   of a task's file or program          the task fails if it still runs, because its output is missing
 *   any other of a task                  it is only logged. It may be that of a shared connection that the task has opened
 *   outside any task                     the process exits, and other workers recover its messages
 *
 * An error outside any task may be a bug in celeriac that has left inconsistent state, or a broken connection that only a
 * restart opens again. The exception is a file that the garbage collector has closed.
 */
import { AsyncResource } from 'node:async_hooks';
import type { RootLogger } from '../../log.ts';
import { findCurrentTask, partsOf, type CoreContext } from '../../tasks/context/context.ts';
import { onBehalfOf } from '../../tasks/context/on-behalf.ts';
import { noteRejection, type Rejection } from '../../tasks/context/unhandled-rejections.ts';
import { flushTelemetry } from '../../tasks/tracing/flush.ts';
import { isCollectedFile, surviveCollectedFiles } from '../../worker/pool/base/collected-files.ts';
import type { CoreWorker } from '../../worker/worker.ts';
import { isOfFileOrProgram, watchProgramErrors } from './file-or-program-errors.ts';

export function handleUncaughtErrors(logger: RootLogger, worker?: Pick<CoreWorker, 'failRun' | 'beforeCrash'>): void {
  surviveCollectedFiles(logger);
  watchProgramErrors();
  const rejections = new WeakMap<Promise<unknown>, Rejection>();
  let exiting: Promise<void> | undefined;
  // These functions run outside the error's async context. Otherwise the tasks that they start or end would inherit
  // that context's task and scope.
  const failRun = AsyncResource.bind((task: CoreContext, error: unknown) => worker?.failRun(task, error));
  const exit = AsyncResource.bind(async (): Promise<void> => {
    try {
      await worker?.beforeCrash();
      // Flush before the exit, or the line that explains the crash could be lost.
      await Promise.all([logger.close(), flushTelemetry()]);
    } finally {
      process.exit(1);
    }
  });
  /** Logs the error, and returns the tasks that it must fail. An error outside any task starts the exit. */
  const report = (what: string, error: unknown): readonly CoreContext[] => {
    if (isCollectedFile(error)) return [];
    const tasks = responsibleTasks();
    const [task] = tasks;
    if (task === undefined) {
      logger.critical(`${what} outside of any task; this process exits`, { error });
      exiting ??= exit();
      return [];
    }
    const { id } = task.request;
    const others = tasks.length > 1 ? ` and ${tasks.length - 1} more of its batch` : '';
    logger.error(`${what} left behind by task ${task.name}[${id}]${others}`, {
      error,
      task_id: id,
      task_name: task.name,
    });
    return isOfFileOrProgram(error) ? tasks.map(outermost) : [];
  };
  process.on('uncaughtException', (error) => {
    for (const task of report('Uncaught exception', error)) failRun(task, error);
  });
  process.on('unhandledRejection', (reason, promise) => {
    const rejection = { reason, isHandled: false };
    rejections.set(promise, rejection);
    for (const task of report('Unhandled rejection', reason)) noteRejection(task, rejection);
  });
  process.on('rejectionHandled', (promise) => {
    const rejection = rejections.get(promise);
    if (rejection !== undefined) rejection.isHandled = true;
  });
}

function responsibleTasks(): readonly CoreContext[] {
  const [owners, current] = [onBehalfOf() as readonly CoreContext[], findCurrentTask()];
  return owners.length > 0 || current === undefined ? owners : [current];
}

/** Returns the task in whose run a direct or eager call was made. */
function outermost(task: CoreContext): CoreContext {
  const { caller } = partsOf(task);
  return caller === undefined ? task : outermost(caller);
}
