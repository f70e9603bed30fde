/**
 * Periodic callbacks with the same interval share one timer, so that an idle process wakes up only once for all of
 * them.
 */
import { setInterval } from './timers.ts';

const running = new Map<number, { readonly timer: NodeJS.Timeout; readonly callbacks: Set<() => void> }>();

/**
 * Calls a function every `ms` milliseconds, without keeping the process alive. Returns a function that stops the calls.
 */
export function sharedInterval(callback: () => void, ms: number): () => void {
  const { timer, callbacks } = running.getOrInsertComputed(ms, () => {
    const all = new Set<() => void>();
    return { timer: setInterval(() => all.forEach((each) => each()), ms).unref(), callbacks: all };
  });
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    clearInterval(timer);
    running.delete(ms);
  };
}
