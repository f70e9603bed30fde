/**
 * Periodic callbacks with the same interval share one timer, so that an idle process wakes up only once for all of
 * them.
 */
import { setInterval } from './timers.ts';

const running = new Map<number, { readonly timer: NodeJS.Timeout; readonly looks: Set<() => void> }>();

/**
 * Calls a function every `ms` milliseconds, without keeping the process alive. Returns a function that stops the calls.
 */
export function sharedInterval(look: () => void, ms: number): () => void {
  let shared = running.get(ms);
  if (shared === undefined) {
    const looks = new Set<() => void>();
    const timer = setInterval(() => looks.forEach((each) => each()), ms);
    timer.unref();
    shared = { timer, looks };
    running.set(ms, shared);
  }
  const { timer, looks } = shared;
  looks.add(look);
  return () => {
    if (!looks.delete(look) || looks.size > 0) return;
    clearInterval(timer);
    running.delete(ms);
  };
}
