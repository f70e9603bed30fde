/**
 * Keeps a worker's shutdown from hanging on Redis. A cleanup operation is skipped if it fails, or if Redis has been
 * unreachable for too long. Other workers recover anything that is left in Redis.
 *
 * A lost connection may be in a backoff delay that is longer than the shutdown waits, although Redis is back. The guard
 * therefore has it try again while the shutdown waits.
 */
import { reconnectNow } from '../redis/connection/open-links.ts';
import { deferred, type Deferred } from '../util/async/deferred.ts';
import { setInterval } from '../util/async/timers.ts';

const CHECK_INTERVAL_MS = 100;
const RECONNECT_INTERVAL_MS = 1000;

export class ShutdownGuard {
  readonly #isReady: () => boolean;
  readonly #timeoutMs: number;
  readonly #onError: (error: unknown) => void;
  readonly #timer: NodeJS.Timeout;
  /** The current outage: when it was first seen, and when connections were last told to try again. */
  #outage: { readonly since: number; reconnectedAt: number } | null = null;
  #isUnreachable = false;
  /** Resolves when Redis counts as unreachable. It is replaced if Redis returns while running tasks finish. */
  #unreachable: Deferred<void> = deferred();
  #pendingOperations = 0;
  #hasFailed = false;

  /** @param onError - called with the error of the first operation that fails. */
  constructor(isReady: () => boolean, timeoutMs: number, onError: (error: unknown) => void) {
    this.#isReady = isReady;
    this.#timeoutMs = timeoutMs;
    this.#onError = onError;
    this.#timer = setInterval(() => this.#check(), CHECK_INTERVAL_MS);
    reconnectNow();
  }

  /** Resolves when the operation has completed or failed, or when Redis has been unreachable for too long. */
  async run(operation: Promise<unknown> | undefined): Promise<void> {
    if (operation === undefined) return;
    this.#check();
    this.#pendingOperations += 1;
    const settled = operation
      .catch((error: unknown) => this.#failed(error))
      .finally(() => (this.#pendingOperations -= 1));
    await Promise.race([settled, this.#unreachable.promise]);
  }

  /**
   * Stops monitoring Redis. Returns `done` if all operations succeeded, `away` if Redis was unreachable, or `refused` if a
   * operation failed.
   */
  end(): 'done' | 'away' | 'refused' {
    clearInterval(this.#timer);
    this.#isUnreachable ||= this.#pendingOperations > 0;
    if (this.#isUnreachable) return 'away';
    return this.#hasFailed ? 'refused' : 'done';
  }

  #check(): void {
    if (this.#isReady()) {
      if (this.#isUnreachable) this.#unreachable = deferred();
      this.#isUnreachable = false;
      this.#outage = null;
      return;
    }
    const now = performance.now();
    const outage = (this.#outage ??= { since: now, reconnectedAt: now });
    if (now - outage.since >= this.#timeoutMs) {
      this.#isUnreachable = true;
      this.#unreachable.resolve();
    } else if (now - outage.reconnectedAt >= RECONNECT_INTERVAL_MS) {
      outage.reconnectedAt = now;
      reconnectNow();
    }
  }

  #failed(error: unknown): void {
    // Report only the first failed shutdown operation, and none while Redis counts as unreachable. The operations that were then
    // abandoned all fail when the connection is closed, and their errors add nothing.
    if (this.#isUnreachable || this.#hasFailed) return;
    this.#hasFailed = true;
    this.#onError(error);
  }
}
