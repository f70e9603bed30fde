/**
 * Measures the time since the last Redis outage. During an outage no worker can renew its lease (its liveness
 * deadline). An expired lease therefore indicates a dead worker only once the live workers have had time to renew.
 */
import type { RedisPort } from '../../redis/base/port.ts';

export class OutageClock {
  readonly #leaseMs: number;
  /**
   * When the last outage ended, as a `performance.now()` value. -Infinity if there was none, and Infinity during an
   * outage.
   */
  #endedAt = -Infinity;
  /** True while Redis rejects this worker's lease renewals, and so probably those of its peers too. */
  #isRenewalFailing = false;

  /**
   * Create the clock before the first connection attempt, so that it also detects an outage that is in progress at
   * startup.
   */
  constructor(redis: Pick<RedisPort, 'on'>, leaseSeconds: number) {
    this.#leaseMs = leaseSeconds * 1000;
    redis.on('retrying', () => (this.#endedAt = Infinity));
    redis.on('ready', () => {
      if (this.#endedAt > -Infinity) this.#endedAt = performance.now();
    });
  }

  /** Called when lease renewals start failing, and when they succeed again. */
  renewed(isFailing: boolean): void {
    this.#isRenewalFailing = isFailing;
    if (!isFailing) this.#endedAt = performance.now();
  }

  /** Returns true if at least `leases` lease durations have passed since the last outage. */
  hasPassed(leases: number): boolean {
    return !this.#isRenewalFailing && performance.now() - this.#endedAt >= leases * this.#leaseMs;
  }
}
