/** Renews one lease, gives its holds new scores, and reports the outcome. Runs in the lease thread or in the main thread. */
import type { RedisPort } from '../../redis/base/port.ts';
import { RENEW, type LeaseKeys } from './scripts.ts';

export type { LeaseKeys };

/** What a renewal needs to know. */
export interface LeaseTerms {
  readonly keys: { readonly unackedIndex: string; readonly members: string; readonly expiry: string };
  readonly lease: LeaseKeys;
  readonly leaseSeconds: number;
  /** [0]: when the last lease that Redis confirmed was requested, in Unix milliseconds. */
  readonly confirmed: BigInt64Array;
}

export type LeaseReport =
  | { readonly kind: 'lost'; readonly instance: string; readonly fields: string[] }
  | { readonly kind: 'membership-lost'; readonly instance: string }
  | { readonly kind: 'renewed-late'; readonly instance: string }
  | { readonly kind: 'trouble'; readonly message: string }
  | { readonly kind: 'renewing' }
  /** Why the thread's connection cannot be made; null: it is made. */
  | { readonly kind: 'connection'; readonly failure: string | null };

export class LeaseRenewal {
  lease: LeaseKeys;
  readonly #redis: RedisPort;
  readonly #terms: LeaseTerms;
  readonly #report: (report: LeaseReport) => void;

  constructor(redis: RedisPort, terms: LeaseTerms, report: (report: LeaseReport) => void) {
    this.#redis = redis;
    this.#terms = terms;
    this.#report = report;
    this.lease = terms.lease;
  }

  /** Never rejects. */
  async renew(): Promise<void> {
    const { keys, leaseSeconds, confirmed } = this.#terms;
    const { instance } = this.lease;
    const askedAtMs = Date.now();
    try {
      const lost = await RENEW.run(this.#redis, keys, this.lease, leaseSeconds);
      this.#report({ kind: 'renewing' });
      if (lost === null) {
        this.#report({ kind: 'membership-lost', instance });
        return;
      }
      if (lost.length > 0) this.#report({ kind: 'lost', instance, fields: lost });
      // The process has joined anew meanwhile, and the join confirms that lease.
      if (instance !== this.lease.instance) return;
      const before = Number(Atomics.load(confirmed, 0));
      // The other thread may have renewed while this call waited for its connection.
      if (before < askedAtMs || before > Date.now()) Atomics.store(confirmed, 0, BigInt(askedAtMs));
      if (Date.now() >= before + leaseSeconds * 1000) this.#report({ kind: 'renewed-late', instance });
    } catch (error) {
      this.#report({ kind: 'trouble', message: error instanceof Error ? error.message : String(error) });
    }
  }
}
