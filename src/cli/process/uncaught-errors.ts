/**
 * Handles unhandled rejections and uncaught exceptions, which would normally terminate the Node.js process.
 *
 * If the error comes from a task's async context, it is logged and the worker keeps running, because exiting would also
 * kill all other running tasks. The outcome of the task is not affected; the task may have finished long ago.
 *
 * Any other error may be a bug in celeriac that has left inconsistent state. It is logged as critical and the process
 * exits. Other workers then recover its messages. The exception is a file that the garbage collector has closed.
 *
 * An error thrown in a bare `queueMicrotask` callback also exits the process, because Node.js keeps no async context
 * for it.
 */
import type { RootLogger } from '../../log.ts';
import { findCurrentTask } from '../../tasks/context/context.ts';
import { flushTelemetry } from '../../tasks/tracing/flush.ts';
import { isCollectedFile, surviveCollectedFiles } from '../../worker/pool/base/collected-files.ts';

/** @param beforeExit - called while the log is still open. */
export function handleUncaughtErrors(logger: RootLogger, beforeExit?: () => void): void {
  surviveCollectedFiles(logger);
  const report = (what: string, error: unknown): void => {
    if (isCollectedFile(error)) return;
    const task = findCurrentTask();
    if (task === undefined) {
      logger.critical(`${what} outside of any task; this process exits`, { error });
      beforeExit?.();
      // Wait for the log and the telemetry to be written before exiting. Otherwise the line logged above, which
      // explains the crash, could be lost.
      void Promise.all([logger.close(), flushTelemetry()]).finally(() => process.exit(1));
      return;
    }
    const { id } = task.request;
    logger.error(`${what} left behind by task ${task.name}[${id}]`, { error, task_id: id, task_name: task.name });
  };
  process.on('unhandledRejection', (reason) => report('Unhandled rejection', reason));
  process.on('uncaughtException', (error) => report('Uncaught exception', error));
}
