/** Retries Redis commands during an outage, within the limits of the retry policy. */
import { BrokerConnectionError, keepClassNames } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { isRetryable } from '../../redis/base/classify-error.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { runWithRetries, type RetryOptions } from '../retry.ts';
import { setTimeout } from '../../util/async/timers.ts';

export interface RetryContext extends Pick<RetryOptions, 'retry' | 'signal'> {
  readonly redis: RedisPort;
}

/**
 * Runs an idempotent operation, and retries it while Redis is unreachable or temporarily unable to serve it. Rejects
 * with a BackendError whose message starts with `what` if Redis rejects the command, the retries or the time run out,
 * or the signal aborts.
 */
export function withRetries<T>(what: string, retryContext: RetryContext, operation: () => Promise<T>): Promise<T> {
  const { redis, retry, signal } = retryContext;
  return runWithRetries(what, { retry, signal, classify }, () =>
    withOutageTimeout(redis, retry.maxOutageMs, operation()),
  );
}

export class OutageTimeoutError extends BrokerConnectionError {}

keepClassNames({ OutageTimeoutError });

const classify: RetryOptions['classify'] = (error) => ({
  reason: errorMessage(error),
  isRetryable: !(error instanceof OutageTimeoutError) && isRetryable(error),
});

/**
 * Resolves or rejects like `operation`, but also rejects if the connection stays down for `timeoutMs`. Without this,
 * the Redis client would keep the command queued and reconnect indefinitely.
 */
export function withOutageTimeout<T>(redis: RedisPort, timeoutMs: number, operation: Promise<T>): Promise<T> {
  if (timeoutMs === Infinity) return operation;
  return new Promise<T>((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const onLost = (): void => {
      timer ??= setTimeout(() => {
        cleanUp();
        reject(new OutageTimeoutError(`no connection to ${redis.displayUrl} for ${timeoutMs / 1000} s`));
      }, timeoutMs);
    };
    const onReady = (): void => {
      clearTimeout(timer);
      timer = undefined;
    };
    const cleanUp = (): void => {
      onReady();
      redis.off('lost', onLost);
      redis.off('ready', onReady);
    };
    if (!redis.isReady) onLost();
    redis.on('lost', onLost);
    redis.on('ready', onReady);
    operation.finally(cleanUp).then(resolve, reject);
  });
}
