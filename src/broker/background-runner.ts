/**
 * Runs a channel's background tasks, such as crash recovery. Logs each failure once, with advice, and retries the task.
 */
import { RedisReplyError } from '../errors.ts';
import type { Logger } from '../log.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { DEFAULT_BACKOFF } from '../redis/base/options.ts';
import { isTransientReply } from '../redis/base/classify-error.ts';
import { backoffMs } from '../util/async/backoff.ts';
import { OutageLog } from '../util/async/outage-log.ts';
import { nowAndPeriodic } from '../util/async/periodic.ts';
import { sleep } from '../util/async/sleep.ts';
import type { BrokerKeys } from './base/keys.ts';
import { explainWithKey } from './base/error-hints.ts';

export interface BackgroundRunnerOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  /** Stops all background tasks when aborted. */
  readonly signal: AbortSignal;
}

/** Lower bound for the interval of a periodic task. A configured interval of 0 would keep Redis busy. */
const MIN_INTERVAL_SECONDS = 0.1;

export class BackgroundRunner {
  readonly #options: BackgroundRunnerOptions;
  readonly #loops: Promise<void>[] = [];

  constructor(options: BackgroundRunnerOptions) {
    this.#options = options;
  }

  /** Runs a task once. A failure is logged, not thrown. */
  async once(label: string, run: () => Promise<unknown>): Promise<void> {
    const { logger, keys, redis } = this.#options;
    try {
      await run();
    } catch (error) {
      logger.error(`${label} failed: ${await explainWithKey(error, keys, redis)}`);
    }
  }

  /** Runs a task immediately and then every `seconds`, until the signal is aborted. */
  every(seconds: number, label: string, run: () => Promise<unknown>): void {
    const { logger, keys, redis, signal } = this.#options;
    const outageLog = new OutageLog(logger);
    const report = async (error: unknown): Promise<void> => {
      const reason = await explainWithKey(error, keys, redis);
      outageLog.failed(reason, `${label} failed: ${reason}`);
    };
    const attempt = async (): Promise<void> => {
      await run();
      outageLog.recovered((elapsed) => `${label} works again, after ${elapsed} s`);
    };
    const interval = Math.max(seconds, MIN_INTERVAL_SECONDS);
    this.#loops.push(nowAndPeriodic(interval, signal, attempt, (error) => void report(error)));
  }

  /** Resolves when the signal is aborted and the last round of each periodic task has ended. */
  async stopped(): Promise<void> {
    await Promise.all(this.#loops);
  }

  /**
   * Runs a task, and retries with backoff while Redis temporarily rejects it. A permanent error is thrown with an
   * explanation.
   */
  async runWithRetry(label: string, run: () => Promise<unknown>): Promise<void> {
    const { logger, keys, redis, signal } = this.#options;
    const outageLog = new OutageLog(logger);
    for (let attempt = 1; ; attempt += 1) {
      try {
        await run();
        outageLog.recovered((elapsed) => `${label} works now, after ${elapsed} s`);
        return;
      } catch (error) {
        if (!(error instanceof RedisReplyError)) throw error;
        const reason = await explainWithKey(error, keys, redis);
        if (!isTransientReply(error.reply) || signal.aborted)
          throw new RedisReplyError(error.reply, reason, { cause: error });
        const pauseMs = backoffMs(DEFAULT_BACKOFF, attempt);
        outageLog.failed(reason, `${label} failed: ${reason}. Trying again in ${(pauseMs / 1000).toFixed(1)} s`);
        await sleep(pauseMs, signal);
      }
    }
  }
}
