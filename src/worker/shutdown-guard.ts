/**
 * Keeps a worker's shutdown from hanging on Redis. A cleanup operation is skipped if it fails, or if Redis has been
 * unreachable for too long. Other workers recover anything that is left in Redis. A frozen Redis keeps its connections
 * open, so an unanswered ping counts as an outage too.
 *
 * A lost connection may be in a backoff delay that is longer than the shutdown waits, although Redis is back. The guard
 * therefore has it try again while the shutdown waits.
 */
import type { RedisPort } from '../redis/base/port.ts';
import { reconnectNow, suspectAll } from '../redis/connection/open-links.ts';
import { setInterval } from '../util/async/timers.ts';

const CHECK_INTERVAL_MS = 100;
const RECONNECT_INTERVAL_MS = 1000;
const PING_INTERVAL_MS = 1000;

type Pinged = Pick<RedisPort, 'isReady' | 'command'>;

export class ShutdownGuard {
  readonly #redis: Pinged;
  readonly #timeoutMs: number;
  readonly #onError: (error: unknown) => void;
  readonly #timer: NodeJS.Timeout;
  /** The current outage: when it was first seen, and when connections were last told to try again. */
  #outage: { readonly since: number; reconnectedAt: number } | null = null;
  #isUnreachable = false;
  /** Resolves when Redis counts as unreachable. It is replaced if Redis returns while running tasks finish. */
  #unreachable: PromiseWithResolvers<void> = Promise.withResolvers();
  #pendingOperations = 0;
  #hasFailed = false;
  #pingedAt = -Infinity;
  #isPingPending = false;

  /** @param onError - called with the error of the first operation that fails. */
  constructor(redis: Pinged, timeoutMs: number, onError: (error: unknown) => void) {
    this.#redis = redis;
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
    const now = performance.now();
    if (this.#redis.isReady && !this.#isPingPending) {
      if (this.#isUnreachable) this.#unreachable = Promise.withResolvers();
      this.#isUnreachable = false;
      this.#outage = null;
      if (now - this.#pingedAt >= PING_INTERVAL_MS) void this.#ping(now);
      return;
    }
    if (this.#redis.isReady && now - this.#pingedAt < CHECK_INTERVAL_MS) return;
    // Mark the other connections as suspect too, so that closing them does not wait for the same outage again.
    if (this.#outage === null) suspectAll();
    const outage = (this.#outage ??= { since: now, reconnectedAt: now });
    if (now - outage.since >= this.#timeoutMs) {
      this.#isUnreachable = true;
      this.#unreachable.resolve();
    } else if (now - outage.reconnectedAt >= RECONNECT_INTERVAL_MS) {
      outage.reconnectedAt = now;
      reconnectNow();
    }
  }

  async #ping(now: number): Promise<void> {
    this.#pingedAt = now;
    this.#isPingPending = true;
    // An error reply, as from an ACL without PING, shows as well that Redis is there.
    await this.#redis.command('PING').catch(() => undefined);
    this.#isPingPending = false;
  }

  #failed(error: unknown): void {
    // Report only the first failed shutdown operation, and none while Redis counts as unreachable. The operations that were then
    // abandoned all fail when the connection is closed, and their errors add nothing.
    if (this.#isUnreachable || this.#hasFailed) return;
    this.#hasFailed = true;
    this.#onError(error);
  }
}
