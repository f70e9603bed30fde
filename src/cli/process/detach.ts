/**
 * Implements `--detach`: starts the same command as a background process without a terminal, so that the current
 * process can exit. Counterpart: detach in celery/bin/worker.py and detached in celery/platforms.py, 5.6.3.
 */
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { EX_CANTCREAT, EX_FAILURE } from '../base/exit-codes.ts';
import { fileError } from '../base/file-error.ts';
import { NPM_VARIABLES } from './parent-watch.ts';
import { assertPidfileAvailable } from './pidfile.ts';
import { respawn, respawnReason } from './respawn.ts';

export interface DetachOptions {
  /** The file that also receives the background process's stdout and stderr. If undefined, that output is discarded. */
  readonly logfile: string | undefined;
  readonly pidfile: string | undefined;
  /** The Node.js executable to run. Defaults to the current one. */
  readonly executable: string | undefined;
}

/**
 * Starts the background process.
 *
 * @returns true in the original process, which should exit. Returns false in the background process, which should
 * continue.
 * @throws CommandError for problems that the background process could not report, such as an unwritable log file.
 */
export async function detach(options: DetachOptions): Promise<boolean> {
  if (respawnReason === 'detach') return false;
  if (options.pidfile !== undefined) assertPidfileAvailable(options.pidfile);
  const log = openLog(options.logfile);
  // A celeriac process that finds npm's environment variables stops when its parent exits (parent-watch.ts). Remove
  // them, because the background process must outlive this process and npm.
  const withoutNpmVariables = Object.fromEntries(NPM_VARIABLES.map((name) => [name, undefined]));
  const child = respawn(
    'detach',
    { detached: true, stdio: ['ignore', log, log], env: withoutNpmVariables },
    options.executable,
  );
  try {
    await once(child, 'spawn');
  } catch (cause) {
    throw fileError(EX_FAILURE, `cannot start ${options.executable ?? process.execPath}`, cause);
  } finally {
    closeSync(log);
  }
  child.unref();
  return true;
}

function openLog(path: string | undefined): number {
  try {
    return openSync(path ?? '/dev/null', 'a');
  } catch (cause) {
    throw fileError(EX_CANTCREAT, `cannot write the log file ${String(path)}`, cause);
  }
}
