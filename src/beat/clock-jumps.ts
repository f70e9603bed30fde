/**
 * Handles jumps of the system clock in beat. The clock can be changed by NTP or by hand, or the previous beat may have
 * run on a machine with a different time.
 */
import type { Schedule, ScheduleContext } from './schedules/schedule.ts';

/** Time sources. Both return milliseconds. */
export interface Clocks {
  /** Unix time, which jumps when the system clock is changed. */
  readonly wall: () => number;
  /** Monotonic time, which is not affected by changes to the system clock. */
  readonly steady: () => number;
}

export const SYSTEM_CLOCKS: Clocks = { wall: Date.now, steady: () => performance.now() };

/** Smallest difference that counts as a clock jump. Smaller differences are normal drift of a synchronized clock. */
const MIN_JUMP_MS = 1000;

export class ClockJumps {
  readonly #clocks: Clocks;
  /** Difference between the wall clock and the monotonic clock, in milliseconds. */
  #offset: number;

  constructor(clocks: Clocks) {
    this.#clocks = clocks;
    this.#offset = clocks.wall() - clocks.steady();
  }

  /**
   * Returns how many milliseconds the system clock has jumped since the last call, or 0 if it has not. The value is
   * negative for a backward jump. Waking up from system sleep counts as a forward jump.
   */
  next(): number {
    const offset = this.#clocks.wall() - this.#clocks.steady();
    const jump = offset - this.#offset;
    if (Math.abs(jump) < MIN_JUMP_MS) return 0;
    this.#offset = offset;
    return jump;
  }
}

/**
 * Returns the time from which a schedule calculates its next run. This is normally `lastRunAt`.
 *
 * If the clock was set back, `lastRunAt` can be in the future. Counting from `lastRunAt` then delays the next run until
 * the clock has caught up, whereas counting from `now` may repeat a run. The function picks whichever keeps the real
 * time between the two runs closer to the usual gap.
 *
 * Differs from Celery, whose beat always waits for the clock to catch up.
 */
export function scheduleBaseTime(schedule: Schedule, lastRunAt: number, now: number, context: ScheduleContext): number {
  if (lastRunAt <= now) return lastRunAt;
  const secondsAfter = (time: number): number => schedule.isDue(time, time, context).nextSeconds;
  return secondsAfter(now) + (lastRunAt - now) / 1000 < secondsAfter(lastRunAt) ? lastRunAt : now;
}
