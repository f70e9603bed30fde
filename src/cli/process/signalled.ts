/** Stops a command on a signal, before the signal handlers of the app run. */
import type { Logger } from '../../log.ts';
import { setTimeout } from '../../util/async/timers.ts';
import {
  deferSignalHandlers,
  onSignal,
  restoreSignalHandlers,
  runDeferredHandlers,
} from '../../util/system/signal-handlers.ts';

/**
 * Repeated signals within this time are ignored. Under npm and npx, Ctrl+C arrives twice: once from the terminal, and
 * once forwarded by npm.
 */
export const REPEATED_WITHIN_MS = 1_000;

/**
 * Resolves with the first of the given signals to arrive. The app's own handlers for it are postponed until
 * `runAppHandlers` is called. After a short delay celeriac stops listening, so a later signal terminates the process,
 * or reaches the app's handlers.
 */
export function signalled(names: readonly NodeJS.Signals[], logger: Pick<Logger, 'warn'>): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    const removers = names.map((name) =>
      onSignal(name, () => {
        timer ??= setTimeout(stopListening, REPEATED_WITHIN_MS).unref();
        resolve(name);
      }),
    );
    const stopListening = (): void => {
      restoreSignalHandlers();
      for (const remove of removers) remove();
    };
    deferSignalHandlers(names, (name) => logger.warn(`The app's ${name} handlers run after the shutdown`));
  });
}

/** Runs the app's handlers for the signals that stopped this command. The log is closed by then, so errors go to stderr. */
export function runAppHandlers(exitCode: number): Promise<void> {
  return runDeferredHandlers({ exitCode, warn: (message) => process.stderr.write(`${message}\n`) });
}
