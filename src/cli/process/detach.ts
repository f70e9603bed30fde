/**
 * -D: starts the same command again as a process of its own, without a terminal, and ends. Counterpart: detach of
 * celery/bin/worker.py and detached of celery/platforms.py, 5.6.3.
 */
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { CommandError, EX_CANTCREAT, EX_FAILURE } from '../base/exit-codes.ts';
import { MARKS_OF_NPM } from './parent-watch.ts';
import { refuseIfHeld } from './pidfile.ts';
import { startAgain, startedTo } from './respawn.ts';

export interface DetachOptions {
  /** Where what it writes besides its log goes too; else nowhere. */
  readonly logfile: string | undefined;
  readonly pidfile: string | undefined;
  /** Instead of this Node. */
  readonly executable: string | undefined;
}

/**
 * @returns false in the process that is to go on: it is in the background already. @throws CommandError for what that one could
 * tell nobody.
 */
export async function detach(options: DetachOptions): Promise<boolean> {
  if (startedTo === 'detach') return false;
  if (options.pidfile !== undefined) refuseIfHeld(options.pidfile);
  const log = openLog(options.logfile);
  // It goes on without npm, too.
  const unmarked = Object.fromEntries(MARKS_OF_NPM.map((name) => [name, undefined]));
  const child = startAgain(
    'detach',
    { detached: true, stdio: ['ignore', log, log], env: unmarked },
    options.executable,
  );
  try {
    await once(child, 'spawn');
  } catch (cause) {
    throw new CommandError(
      EX_FAILURE,
      `Error: cannot start ${options.executable ?? process.execPath}: ${(cause as Error).message}`,
      { cause },
    );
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
    throw new CommandError(
      EX_CANTCREAT,
      `Error: cannot write the log file ${String(path)}: ${(cause as Error).message}`,
      { cause },
    );
  }
}
