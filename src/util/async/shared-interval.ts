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
  let shared = running.get(ms);
  if (shared === undefined) {
    const callbacks = new Set<() => void>();
    const timer = setInterval(() => callbacks.forEach((each) => each()), ms);
    timer.unref();
    shared = { timer, callbacks };
    running.set(ms, shared);
  }
  const { timer, callbacks } = shared;
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    clearInterval(timer);
    running.delete(ms);
  };
}
