/** Resolves after `ms`, or as soon as the signal aborts. Never rejects. The timer does not keep the process alive. */
import { setMaxListeners } from 'node:events';
import { setTimeout } from './timers.ts';

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return waitFor(ms, signal, false);
}

/** Like `sleep`, but the timer keeps the process alive. Use it when a caller is waiting for the work that follows. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return waitFor(ms, signal, true);
}

function waitFor(ms: number, signal: AbortSignal | undefined, holdsProcess: boolean): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  // Each sleep adds an abort listener, and many can share one signal. Lift the listener limit, or Node would print a
  // MaxListenersExceededWarning.
  if (signal !== undefined) setMaxListeners(Infinity, signal);
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    if (!holdsProcess) timer.unref();
    signal?.addEventListener('abort', done, { once: true });
  });
}
