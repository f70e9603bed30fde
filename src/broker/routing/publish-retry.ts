/**
 * How long a client tries to publish while the broker is away: `task_publish_retry` and its policy. Counterpart:
 * Connection.ensure of kombu/connection.py, 5.6.2, whose own defaults hold for what a policy leaves out.
 *
 * When the tries are used up the caller is told, and the message is not sent later; the next one begins anew.
 */
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { RedisOptions } from '../../redis/base/options.ts';

/** A client waits as long for a busy server as for one that does not answer. */
const BUSY_LIMIT_MS = 60_000;

const ENSURE = { max_retries: Infinity, interval_start: 1, interval_step: 1, interval_max: 1 } as const;

/** @throws ConfigError for a policy with a value that is no number from 0. */
export function publishRetry({ taskPublishRetry, taskPublishRetryPolicy: policy }: Config): RedisOptions {
  const read = (name: keyof typeof ENSURE): number => {
    const value = policy[name] ?? ENSURE[name];
    if (typeof value === 'number' && value >= 0) return value;
    throw new ConfigError(`task_publish_retry_policy: ${name} must be a number from 0, not ${JSON.stringify(value)}`);
  };
  const tries = read('max_retries');
  const triesAgain = taskPublishRetry && tries > 0;
  return {
    retryOnConnect: triesAgain,
    retryOnLoss: triesAgain,
    maxRetries: tries,
    busyLimitMs: BUSY_LIMIT_MS,
    backoff: {
      startMs: read('interval_start') * 1000,
      stepMs: read('interval_step') * 1000,
      maxMs: read('interval_max') * 1000,
      jitter: 0.25,
    },
  };
}
