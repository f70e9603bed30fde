/** Retries Redis reads and deletes during an outage, within the limits of the retry policy. */
import { BackendError, BrokerConnectionError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { pause } from '../../util/async/sleep.ts';
import { isRetryable, errorMessage } from '../../redis/base/classify-error.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { setTimeout } from '../../util/async/timers.ts';

export interface RetryContext {
  readonly redis: RedisPort;
  readonly retry: RetryPolicy;
  /** Aborted when the backend closes, which stops all retries. */
  readonly signal: AbortSignal;
}

/**
 * Runs an idempotent operation, and retries it while Redis is unreachable or temporarily unable to serve it. Rejects
 * with a BackendError whose message starts with `what` if Redis rejects the command, the retries or the time run out,
 * or the signal aborts.
 */
export async function withRetries<T>(
  what: string,
  retryContext: RetryContext,
  operation: () => Promise<T>,
): Promise<T> {
  const { redis, retry, signal } = retryContext;
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await withOutageTimeout(redis, retry.maxOutageMs, operation());
    } catch (error) {
      const reason = errorMessage(error);
      if (signal.aborted) throw new BackendError(`${what}: the result backend is closed`, { cause: error });
      if (error instanceof AwayTooLong || !isRetryable(error))
        throw new BackendError(`${what}: ${reason}`, { cause: error });
      if (attempts > retry.maxRetries) {
        throw new BackendError(`${what}: gave up after ${attempts} tries: ${reason}`, { cause: error });
      }
      await pause(retry.pauseMs(attempts), signal);
    }
  }
}

class AwayTooLong extends BrokerConnectionError {}

/**
 * Settles like `operation`, but rejects if the connection stays down for `timeoutMs`. Without this, the client would
 * keep the command queued and reconnect indefinitely.
 */
function withOutageTimeout<T>(redis: RedisPort, timeoutMs: number, operation: Promise<T>): Promise<T> {
  if (timeoutMs === Infinity) return operation;
  return new Promise<T>((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const onLost = (): void => {
      timer ??= setTimeout(() => {
        cleanUp();
        reject(new AwayTooLong(`no connection to ${redis.displayUrl} for ${timeoutMs / 1000} s`));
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
