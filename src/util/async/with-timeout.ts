import { setTimeout } from './timers.ts';

/**
 * Waits for `work` to settle, for at most `ms`. Never rejects, so it is suited to final cleanup steps whose failure can
 * be ignored.
 */
export function withTimeout(ms: number, work: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    const end = (): void => {
      clearTimeout(timer);
      resolve();
    };
    work.then(end, end);
  });
}

/** Returns the result of a request, or rejects if it has none after `ms`. */
export function rejectAfter<T>(ms: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no reply within ${ms / 1000} s`)), ms);
    promise.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}
