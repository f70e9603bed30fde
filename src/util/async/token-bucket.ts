/**
 * A token bucket rate limiter, which refills at a constant rate and hands out whole tokens. It does not read the clock:
 * the caller passes the time in milliseconds. Counterpart: kombu/utils/limits.py TokenBucket, 5.6.
 */
export class TokenBucket {
  readonly perSecond: number;
  readonly #capacity: number;
  #tokens: number;
  #filledAt: number;

  /** Creates a full bucket. @param perSecond - the refill rate, which must be greater than 0 */
  constructor(perSecond: number, nowMs: number, capacity = 1) {
    this.perSecond = perSecond;
    this.#capacity = capacity;
    this.#tokens = capacity;
    this.#filledAt = nowMs;
  }

  /** Takes a token. Returns false if none is available. */
  take(nowMs: number): boolean {
    this.#fill(nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }

  /**
   * Returns the milliseconds until a token is available, or 0 if one is available now. The value is rounded up, so that
   * a timer never fires too early.
   */
  wait(nowMs: number): number {
    this.#fill(nowMs);
    return this.#tokens >= 1 ? 0 : Math.max(1, Math.ceil(((1 - this.#tokens) / this.perSecond) * 1000));
  }

  #fill(nowMs: number): void {
    this.#tokens = Math.min(this.#capacity, this.#tokens + ((nowMs - this.#filledAt) / 1000) * this.perSecond);
    this.#filledAt = nowMs;
  }
}
