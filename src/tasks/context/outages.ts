/**
 * Decides what an outage means for a run in a worker: whatever it reads or writes through celeriac waits for the end of the
 * outage, as its result does. An abort ends that wait. The worker's side is in worker/pool/base/run-fence.ts.
 */
import { forwardingKeyValue, type KeyValue } from '../../backend/key-value.ts';
import { isBackendOutage } from '../../backend/retry.ts';
import { orRejection } from '../../util/async/observed.ts';
import { setTimeout } from '../../util/async/timers.ts';

const RETRY_MS = 250;
/** How long an aborted run still waits for a reply. It may be saving its state after the soft time limit. */
const ABORT_GRACE_MS = 2000;

interface Access {
  readonly attempt: () => Promise<unknown>;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  isInFlight: boolean;
  grace?: NodeJS.Timeout;
}

export class Outages {
  readonly #signal: AbortSignal;
  /** In the order of their calls, in which they are also repeated. */
  readonly #open = new Set<Access>();
  #isRetryDue = false;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
    signal.addEventListener('abort', () => this.#open.forEach((access) => this.#giveUpSoon(access)), { once: true });
  }

  /** Calls `attempt`, which must be safe to repeat, until it no longer fails because of an outage. */
  outlast<Result>(attempt: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const access = { attempt, resolve: resolve as Access['resolve'], reject, isInFlight: false };
      this.#open.add(access);
      if (this.#signal.aborted) this.#giveUpSoon(access);
      // A newer checkpoint must not overtake one that waits.
      if (!this.#isRetryDue) this.#try(access);
    });
  }

  /** Returns a store whose operations outlast outages. */
  around(store: KeyValue): KeyValue {
    return forwardingKeyValue(store, (operation) => this.outlast(operation));
  }

  #try(access: Access): void {
    const end = (settle: Access['resolve'], outcome: unknown): void => {
      settle(outcome);
      this.#open.delete(access);
      clearTimeout(access.grace);
    };
    access.isInFlight = true;
    orRejection(access.attempt).then(
      (value) => end(access.resolve, value),
      (error: unknown) => {
        access.isInFlight = false;
        if (isBackendOutage(error)) this.#retrySoon();
        else end(access.reject, error);
      },
    );
  }

  #retrySoon(): void {
    if (this.#isRetryDue) return;
    this.#isRetryDue = true;
    setTimeout(() => {
      this.#isRetryDue = false;
      for (const access of this.#open) if (!access.isInFlight) this.#try(access);
    }, RETRY_MS).unref();
  }

  #giveUpSoon(access: Access): void {
    access.grace = setTimeout(() => {
      this.#open.delete(access);
      access.reject(this.#signal.reason);
    }, ABORT_GRACE_MS);
  }
}
