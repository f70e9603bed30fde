/**
 * Maps process signals to worker shutdown modes. The messages and exit codes match the signal handlers in
 * celery/apps/worker.py, 5.6.3:
 *
 *   TERM             Warm shutdown: running tasks finish. Further TERM signals have no effect.
 *   INT              Warm shutdown. The next INT acts as QUIT.
 *   QUIT             Soft shutdown if worker_soft_shutdown_timeout is set, otherwise cold shutdown.
 *   QUIT, INT again  Immediate cold shutdown. One more signal exits the process.
 *   HUP              Same as TERM. The service manager is expected to restart the worker.
 *
 * REMAP_SIGTERM=SIGQUIT makes TERM act as QUIT. The remote `shutdown` command always causes a warm shutdown, regardless
 * of REMAP_SIGTERM. If a cold shutdown exceeds its deadline, the process exits.
 *
 * Differs from Celery: a signal that arrives again at once counts once. The terminal sends Ctrl+C to the whole process
 * group, and a parent such as npm or `node --watch` forwards it too.
 */
import { EX_FAILURE, EX_OK } from '../base/exit-codes.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { isUnderNpm } from './parent-watch.ts';
import { REPEATED_WITHIN_MS } from './signalled.ts';

export type ShutdownMode = 'warm' | 'soft' | 'cold';

export interface Stoppable {
  /** Stops the worker. May be called again with a more forceful mode while a shutdown is in progress. */
  stop(mode: ShutdownMode, signal: NodeJS.Signals | null): Promise<void>;
}

export interface ShutdownOptions {
  readonly worker: Stoppable;
  /** The number of seconds that running tasks get to finish before a cold shutdown. 0 disables the soft shutdown. */
  readonly softTimeoutSeconds: number;
  readonly log: (message: string) => void;
  readonly exit: (code: number) => void;
  readonly env: NodeJS.ProcessEnv;
  readonly signals: { on(signal: NodeJS.Signals, listener: () => void): unknown };
}

/**
 * Maximum duration of a cold shutdown, in addition to the soft timeout. The worker needs this time to requeue the
 * messages it holds.
 */
const COLD_DEADLINE_MS = 10_000;

/** How long a repeated signal is ignored if no package manager is involved. A second key press takes longer. */
const DUPLICATE_WITHIN_MS = 100;

export interface ShutdownHandle {
  readonly failed: Promise<never>;
  /** Starts a warm shutdown, as SIGTERM does: running tasks are allowed to finish. */
  readonly warm: () => void;
}

export function stopOnSignals(options: ShutdownOptions): ShutdownHandle {
  const { worker, softTimeoutSeconds, log, exit, env, signals } = options;
  const isRemapped = env['REMAP_SIGTERM'] === 'SIGQUIT';
  /** The shutdown stage: 0 = running, 1 = warm, 2 = soft or cold, 3 = escalated to cold by a further signal. */
  let stage = 0;
  let exitCode = EX_OK;
  let interrupts = 0;
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();

  const stop = (mode: ShutdownMode, signal: NodeJS.Signals | null): void => {
    worker.stop(mode, signal).then(() => exit(exitCode), fail);
  };

  const warm = (signal: NodeJS.Signals | null, code: number): void => {
    log('worker: Warm shutdown (MainProcess)');
    if (stage > 0) return;
    stage = 1;
    exitCode = code;
    stop('warm', signal);
  };

  const quit = (signal: NodeJS.Signals): void => {
    if (stage < 2) {
      stage = 2;
      log('worker: Hitting Ctrl+C again will terminate all running tasks!');
      // Match Celery's output: it does not print "Cold shutdown" if the signal is SIGINT (Ctrl+C).
      if (signal !== 'SIGINT') log('worker: Cold shutdown (MainProcess)');
      const isSoft = softTimeoutSeconds > 0;
      setTimeout(() => exit(EX_FAILURE), softTimeoutSeconds * 1000 + COLD_DEADLINE_MS).unref();
      stop(isSoft ? 'soft' : 'cold', signal);
      return;
    }
    if (stage === 2) {
      stage = 3;
      log('Waiting gracefully for cold shutdown to complete...');
      stop('cold', signal);
      return;
    }
    exit(EX_FAILURE);
  };

  const withinMs = isUnderNpm(env) ? REPEATED_WITHIN_MS : DUPLICATE_WITHIN_MS;
  const onDistinct = (signal: NodeJS.Signals, listener: () => void): void => {
    let isRecent = false;
    signals.on(signal, () => {
      if (isRecent) return;
      isRecent = true;
      // A task may block the event loop for longer than this time. The duplicate is then read after the timers, and
      // before the immediates.
      setTimeout(() => setImmediate(() => (isRecent = false)), withinMs).unref();
      listener();
    });
  };

  if (isRemapped) onDistinct('SIGTERM', () => quit('SIGTERM'));
  else signals.on('SIGTERM', () => warm('SIGTERM', EX_OK));
  signals.on('SIGHUP', () => warm('SIGHUP', EX_OK));
  signals.on('SIGQUIT', () => quit('SIGQUIT'));
  onDistinct('SIGINT', () => {
    interrupts += 1;
    if (interrupts > 1) {
      quit('SIGINT');
      return;
    }
    log('worker: Hitting Ctrl+C again will initiate cold shutdown, terminating all running tasks!');
    warm('SIGINT', EX_FAILURE);
  });
  return { failed, warm: () => warm(null, EX_OK) };
}
