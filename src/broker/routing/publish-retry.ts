/**
 * Converts `task_publish_retry` and its policy into connection options, which control how long a client retries
 * publishing while the broker is unreachable. Counterpart: kombu/connection.py Connection.ensure, 5.6.2, whose defaults
 * apply to fields that the policy omits.
 *
 * When the retries are exhausted, the caller gets an error and the message is not sent later. The next message starts a
 * new series of attempts.
 */
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import type { RedisOptions } from '../../redis/base/options.ts';

/**
 * How long publishing waits for a Redis server that reports that it is busy. The same limit applies to a server that
 * does not respond.
 */
const BUSY_LIMIT_MS = 60_000;

const DEFAULT_POLICY = { max_retries: Infinity, interval_start: 1, interval_step: 1, interval_max: 1 } as const;

/**
 * Returns the connection options for publishing.
 * @throws ConfigError if a policy value is not a non-negative number.
 */
export function publishRetry({ taskPublishRetry, taskPublishRetryPolicy: policy }: Config): RedisOptions {
  const read = (name: keyof typeof DEFAULT_POLICY): number => {
    const value = policy[name] ?? DEFAULT_POLICY[name];
    if (typeof value === 'number' && value >= 0) return value;
    throw new ConfigError(`task_publish_retry_policy: ${name} must be a number from 0, not ${JSON.stringify(value)}`);
  };
  const maxRetries = read('max_retries');
  const shouldRetry = taskPublishRetry && maxRetries > 0;
  return {
    retryOnConnect: shouldRetry,
    retryOnLoss: shouldRetry,
    maxRetries,
    busyLimitMs: BUSY_LIMIT_MS,
    backoff: {
      startMs: read('interval_start') * 1000,
      stepMs: read('interval_step') * 1000,
      maxMs: read('interval_max') * 1000,
      jitter: 0.25,
    },
  };
}
