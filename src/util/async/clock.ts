/** An injectable clock, so that time-dependent code can be tested without real delays. */
import { setTimeout } from './timers.ts';

export interface Clock {
  /** Returns monotonic time in milliseconds, from an arbitrary origin. */
  now(): number;
  /**
   * Calls `run` once after `ms` milliseconds, with no upper limit on the delay. Returns a function that cancels the
   * call.
   */
  after(ms: number, run: () => void): () => void;
}

export const systemClock: Clock = {
  now: () => performance.now(),
  after: (ms, run) => {
    const timer = setTimeout(run, ms);
    return () => clearTimeout(timer);
  },
};
