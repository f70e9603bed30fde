/**
 * Measures the time since Redis was last unreachable. After an outage the leases of all members have run out, so an expired
 * lease means a death only once the living members have had time to renew theirs.
 */
import type { RedisPort } from '../../redis/base/port.ts';

export class OutageClock {
  readonly #leaseMs: number;
  /** By the monotonic clock. -Infinity: there was no outage; Infinity: it goes on. */
  #endedAt = -Infinity;
  /** Redis refuses this worker's renewals, and so probably those of the others. */
  #isRenewalFailing = false;

  /** Create it before the first connection: a worker that starts during an outage reconnects together with the others. */
  constructor(redis: Pick<RedisPort, 'on'>, leaseSeconds: number) {
    this.#leaseMs = leaseSeconds * 1000;
    redis.on('retrying', () => (this.#endedAt = Infinity));
    redis.on('ready', () => {
      if (this.#endedAt > -Infinity) this.#endedAt = performance.now();
    });
  }

  /** Renewals begin to fail, or work again. */
  renewed(isFailing: boolean): void {
    this.#isRenewalFailing = isFailing;
    if (!isFailing) this.#endedAt = performance.now();
  }

  /** Whether the time of this many leases has passed since the last outage. */
  hasPassed(leases: number): boolean {
    return !this.#isRenewalFailing && performance.now() - this.#endedAt >= leases * this.#leaseMs;
  }
}
