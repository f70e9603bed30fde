/** Waits for a signal that stops a service. */
import { setTimeout } from '../../util/async/timers.ts';

/**
 * Repeated signals within this time are ignored. Under npm and npx, Ctrl+C arrives twice: once from the terminal, and
 * once forwarded by npm.
 */
export const REPEATED_WITHIN_MS = 1_000;

/**
 * Resolves with the first of the given signals to arrive. After a short delay the handlers are removed, so a later
 * signal terminates the process.
 */
export function signalled(...names: readonly NodeJS.Signals[]): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    const ignore = (): void => undefined;
    const done = (signal: NodeJS.Signals): void => {
      for (const name of names) process.on(name, ignore).off(name, done);
      setTimeout(() => {
        for (const name of names) process.off(name, ignore);
      }, REPEATED_WITHIN_MS).unref();
      resolve(signal);
    };
    for (const name of names) process.on(name, done);
  });
}
