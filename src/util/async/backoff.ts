/** Computes increasing delays between attempts. Shared by celeriac's retry loops. */

export interface BackoffPolicy {
  /** Delay before the first retry, in milliseconds. */
  readonly startMs: number;
  /** Milliseconds added to the delay for each further retry. @defaultValue 0 */
  readonly stepMs?: number;
  /** Factor by which the delay is multiplied for each further retry. @defaultValue 1 */
  readonly factor?: number;
  /** Maximum delay, before jitter is added. */
  readonly maxMs: number;
  /**
   * Maximum fraction of the delay (0 to 1) that is added at random, so that many clients do not retry at the same time.
   */
  readonly jitter: number;
}

/** If the delay is 0, a fraction of it would be 0 too, so the random jitter is a fraction of this value instead. */
const ZERO_SPREAD_MS = 200;
/** Caps the exponent, so that the exponential term does not overflow to Infinity. */
const MAX_EXPONENT = 64;

/** Returns the delay before a retry, in milliseconds. `attempt` starts at 1. */
export function backoffMs(policy: BackoffPolicy, attempt: number, random: () => number = Math.random): number {
  const { startMs, stepMs = 0, factor = 1, maxMs, jitter } = policy;
  const earlier = attempt - 1;
  const pause = Math.min(startMs * factor ** Math.min(earlier, MAX_EXPONENT) + stepMs * earlier, maxMs);
  return Math.round(pause + random() * jitter * (pause || ZERO_SPREAD_MS));
}
