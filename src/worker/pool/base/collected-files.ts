/**
 * Keeps the process alive when the garbage collector closes a `FileHandle`. That is an uncaught exception,
 * which would end all running tasks. A suspension leads to it easily, because it drops the handler without running its
 * `finally` blocks. Node.js has closed the file by then, so no state is left inconsistent.
 */
import type { Logger } from '../../../log.ts';
import { globalSingleton } from '../../../util/values/global-singleton.ts';

const WARNING =
  'A file was left open, and the garbage collector has closed it. If a task holds it across a wait, where no `finally` runs, ' +
  'close it before the wait or open it with task.resource. Further occurrences are not logged';

const watch = globalSingleton('collectedFiles', () => ({ isStarted: false, hasWarned: false }));

/** Returns true for the error that reports a collected file. */
export function isCollectedFile(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ERR_INVALID_STATE' && /FileHandle.*garbage collection/u.test(error.message);
}

/**
 * Survives collected files in this process or thread, and warns of the first. It is never undone, because a file may be
 * collected after the worker has stopped. Listeners of `uncaughtException` still get the error, and should skip it.
 */
export function surviveCollectedFiles(logger: Pick<Logger, 'warn'>): void {
  if (watch.isStarted) return;
  watch.isStarted = true;
  const warn = (error: Error): void => {
    if (!watch.hasWarned) logger.warn(WARNING, { error });
    watch.hasWarned = true;
  };
  // A permanent listener of `uncaughtException` would keep every other error from ending a program that embeds the worker.
  process.on('uncaughtExceptionMonitor', (error) => {
    if (isCollectedFile(error)) process.once('uncaughtException', warn);
  });
}
