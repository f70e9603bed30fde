/**
 * Polls the lists that have no blocking pop, because there are too many to give each a connection. One EXISTS for all
 * of them, a few times per second, is cheaper for Redis than running the TAKE script on empty lists.
 */
import { setInterval } from '../../util/async/timers.ts';
import type { IntakeOptions } from './intake.ts';

const POLL_MS = 150;

export interface ListPollerOptions extends Pick<IntakeOptions, 'redis' | 'logger'> {
  /** Called when one of the polled lists contains a message. */
  readonly onFound: () => void;
}

export class ListPoller {
  readonly #options: ListPollerOptions;
  #isPolling = false;

  constructor(options: ListPollerOptions) {
    this.#options = options;
  }

  /** Polls `lists` until `wait` settles. */
  async during<T>(wait: Promise<T>, lists: readonly string[]): Promise<T> {
    const timer = setInterval(() => void this.#poll(lists), POLL_MS);
    return wait.finally(() => clearInterval(timer));
  }

  async #poll(lists: readonly string[]): Promise<void> {
    const { redis, logger, onFound } = this.#options;
    if (this.#isPolling || !redis.isReady) return;
    this.#isPolling = true;
    try {
      if (Number(await redis.command('EXISTS', ...lists)) > 0) onFound();
    } catch (error) {
      // Log at debug level only. The fetch loop reads the same lists, so it gets the same error and reports it.
      logger.debug('Polling the queues failed', { error });
    } finally {
      this.#isPolling = false;
    }
  }
}
