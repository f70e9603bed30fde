/**
 * Tracks periods in which results cannot be written. An outage starts with a lost connection or a failed write and ends
 * with the first successful call. Its start and its end are each logged once.
 *
 * If the retry policy is bounded, this class also gives up on a connection that stays down. The Redis client reconnects
 * and resends commands by itself, so the writer would otherwise never see an error.
 */
import { SAID, type Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { textOf } from '../../redis/base/classify-error.ts';
import type { RetryPolicy } from '../retry-policy.ts';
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
  /** The reason for the disconnect, or null while connected. */
  #awayBecause: string | null = null;
  #since: number | null = null;
  #failedTries = 0;
  #patience: NodeJS.Timeout | undefined;

  constructor(options: OutageOptions) {
    this.#options = options;
    options.redis.on('ready', this.#onReady);
    options.redis.on('lost', this.#onLost);
    options.redis.on('retrying', this.#onRetrying);
  }

  get isOn(): boolean {
    return this.#since !== null;
  }

  /** Called when a result is queued for writing. */
  onWrite(): void {
    if (this.#awayBecause !== null) this.#away(this.#awayBecause);
  }

  /** Records a failed write attempt. Returns the delay before the next attempt, in milliseconds. */
  onFailedTry(reason: string): number {
    this.#begin(reason);
    this.#failedTries += 1;
    return this.#options.retry.pauseMs(this.#failedTries);
  }

  /** Ends the outage, if there is one. Called after a successful Redis call. */
  end(): void {
    if (this.#since === null) return;
    const seconds = (performance.now() - this.#since) / 1000;
    this.#since = null;
    this.#failedTries = 0;
    this.#options.logger.info(`results can be written again after ${seconds.toFixed(1)} s`, {
      pending: this.#options.pending(),
      [SAID]: true,
    });
  }

  close(): void {
    const { redis } = this.#options;
    redis.off('ready', this.#onReady);
    redis.off('lost', this.#onLost);
    redis.off('retrying', this.#onRetrying);
    clearTimeout(this.#patience);
  }

  readonly #onReady = (): void => {
    this.#awayBecause = null;
    clearTimeout(this.#patience);
    this.#patience = undefined;
    if (this.#options.pending() === 0) this.end();
    this.#options.onReady();
  };

  readonly #onLost = (error: Error | null): void => {
    this.#awayBecause = error === null ? 'connection lost' : textOf(error);
    if (this.#options.pending() > 0) this.#away(this.#awayBecause);
  };

  readonly #onRetrying = (_delayMs: number, _attempt: number, error: Error | null): void => this.#onLost(error);

  #away(reason: string): void {
    if (this.#options.redis.isReady) return;
    this.#begin(reason);
    const { retry, giveUp } = this.#options;
    if (retry.patienceMs === Infinity) return;
    this.#patience ??= setTimeout(() => {
      this.#patience = undefined;
      giveUp(`no connection for ${retry.patienceMs / 1000} s: ${this.#awayBecause ?? reason}`);
    }, retry.patienceMs);
  }

  #begin(reason: string): void {
    if (this.#since !== null) return;
    const { logger, redis, pending } = this.#options;
    this.#since = performance.now();
    logger.error(`results can't be written to ${redis.displayUrl}, they wait: ${reason}`, {
      pending: pending(),
      [SAID]: true,
    });
  }
}
