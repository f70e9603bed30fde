/**
 * Implements `task.throttle()`, a rate limit per key that all workers share, for services that limit calls by account
 * or model. In contrast, a task's `rateLimit` counts runs per worker. Counterpart: the throttling that Python
 * applications do before calling an LLM.
 */
import type { KeyValue } from '../../backend/key-value.ts';
import { TimeoutError } from '../../errors.ts';
import { sleep } from '../../util/async/sleep.ts';
import { readRate, invalidRateMessage } from './rate.ts';

/** Options of `task.throttle()`. */
export interface ThrottleOptions {
  /** Number of calls allowed at once after an idle period. Further calls are evenly spaced. @defaultValue 1 */
  readonly burst?: number;
  /**
   * Maximum wait in seconds. TimeoutError is thrown as soon as the wait is known to be longer.
   * @defaultValue no limit
   */
  readonly maxWait?: number;
}

/** Parses a rate such as `'60/m'`, `'10/s'` or `'1000/h'`. A plain number means calls per second. */
export function parseThrottleRate(rate: string | number): { readonly limit: number; readonly perSeconds: number } {
  const { count: limit, seconds: perSeconds } = readRate(rate) ?? { count: 0, seconds: 1 };
  if (limit === 0) throw new TypeError(`the rate ${invalidRateMessage(rate)}`);
  // Rewrite a rate of less than one call per period as one call per longer period: `0.5/s` becomes one call per 2
  // seconds.
  return limit < 1 ? { limit: 1, perSeconds: perSeconds / limit } : { limit, perSeconds };
}

/** Resolves when the rate limit allows a call. Rejects if the run is aborted or the wait would exceed `maxWait`. */
export async function waitForPermit(
  values: KeyValue,
  key: string,
  rate: string | number,
  { maxWait = Infinity, burst = 1 }: ThrottleOptions,
  signal: AbortSignal,
): Promise<void> {
  const { limit, perSeconds } = parseThrottleRate(rate);
  if (!(Number.isInteger(burst) && burst > 0)) throw new TypeError(`burst must be a whole number from 1, not ${burst}`);
  const until = performance.now() + maxWait * 1000;
  for (;;) {
    signal.throwIfAborted();
    const waitMs = await values.takeTurn(`celeriac:turns:${key}`, burst, (perSeconds * burst) / limit);
    if (waitMs === 0) return;
    if (performance.now() + waitMs > until)
      throw new TimeoutError(`the throttle for "${key}" allows no call within ${maxWait} s`);
    await sleep(waitMs, signal);
  }
}
