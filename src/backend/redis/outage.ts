/**
 * Tracks periods in which results cannot be written. An outage starts with a lost connection or a failed write and ends
 * with the first successful call. Its start and its end are each logged once.
 *
 * If the retry policy is bounded, this class also gives up on a connection that stays down. The Redis client reconnects
 * and resends commands by itself, so the writer would otherwise never see an error.
 */
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { WriteOutageLog } from '../write-outage-log.ts';
import { setTimeout } from '../../util/async/timers.ts';

export interface OutageOptions {
  readonly redis: RedisPort;
  readonly logger: Logger;
  readonly retry: RetryPolicy;
  /** Returns the number of results that are waiting to be written. */
  readonly pending: () => number;
  /** Called when the connection has been down for too long. The pending writes must then fail. */
  readonly giveUp: (reason: string) => void;
  /** Called when the connection is restored, so that the writer can cut its backoff short. */
  readonly onReady: () => void;
}

export class Outage {
  readonly #options: OutageOptions;
  readonly #log: WriteOutageLog;
  /** The reason for the disconnect, or null while connected. */
  #disconnectReason: string | null = null;
  #failedAttempts = 0;
  #giveUpTimer: NodeJS.Timeout | undefined;

  constructor(options: OutageOptions) {
    this.#options = options;
    this.#log = new WriteOutageLog(options.logger, options.redis.displayUrl, () => ({ pending: options.pending() }));
    options.redis.on('ready', this.#onReady);
    options.redis.on('lost', this.#onLost);
    options.redis.on('retrying', this.#onRetrying);
  }

  get isActive(): boolean {
    return this.#log.isActive;
  }

  /** Called when a result is queued for writing. */
  onWrite(): void {
    if (this.#disconnectReason !== null) this.#onDisconnected(this.#disconnectReason);
  }

  /** Records a failed write attempt. Returns the delay before the next attempt, in milliseconds. */
  onFailedAttempt(reason: string): number {
    this.#log.begin(reason);
    this.#failedAttempts += 1;
    return this.#options.retry.pauseMs(this.#failedAttempts);
  }

  /** Ends the outage, if there is one. Called after a successful Redis call. */
  end(): void {
    this.#failedAttempts = 0;
    this.#log.end();
  }

  close(): void {
    const { redis } = this.#options;
    redis.off('ready', this.#onReady);
    redis.off('lost', this.#onLost);
    redis.off('retrying', this.#onRetrying);
    clearTimeout(this.#giveUpTimer);
  }

  readonly #onReady = (): void => {
    this.#disconnectReason = null;
    clearTimeout(this.#giveUpTimer);
    this.#giveUpTimer = undefined;
    if (this.#options.pending() === 0) this.end();
    this.#options.onReady();
  };

  readonly #onLost = (error: Error | null): void => {
    this.#disconnectReason = error === null ? 'connection lost' : errorMessage(error);
    if (this.#options.pending() > 0) this.#onDisconnected(this.#disconnectReason);
  };

  readonly #onRetrying = (_delayMs: number, _attempt: number, error: Error | null): void => this.#onLost(error);

  #onDisconnected(reason: string): void {
    if (this.#options.redis.isReady) return;
    this.#log.begin(reason);
    const { retry, giveUp } = this.#options;
    if (retry.maxOutageMs === Infinity) return;
    this.#giveUpTimer ??= setTimeout(() => {
      this.#giveUpTimer = undefined;
      giveUp(`no connection for ${retry.maxOutageMs / 1000} s: ${this.#disconnectReason ?? reason}`);
    }, retry.maxOutageMs);
  }
}
