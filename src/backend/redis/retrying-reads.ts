/** Retries Redis reads and deletes during an outage, within the limits of the retry policy. */
import { BackendError, BrokerConnectionError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { pause } from '../../util/async/sleep.ts';
import { mayHeal, textOf } from '../../redis/base/classify-error.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { setTimeout } from '../../util/async/timers.ts';

export interface Patience {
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
export async function patiently<T>(what: string, patience: Patience, operation: () => Promise<T>): Promise<T> {
  const { redis, retry, signal } = patience;
  for (let tries = 1; ; tries += 1) {
    try {
      return await unlessAway(redis, retry.patienceMs, operation());
    } catch (error) {
      const reason = textOf(error);
      if (signal.aborted) throw new BackendError(`${what}: the result backend is closed`, { cause: error });
      if (error instanceof AwayTooLong || !mayHeal(error))
        throw new BackendError(`${what}: ${reason}`, { cause: error });
      if (tries > retry.maxRetries) {
        throw new BackendError(`${what}: gave up after ${tries} tries: ${reason}`, { cause: error });
      }
      await pause(retry.pauseMs(tries), signal);
    }
  }
}

class AwayTooLong extends BrokerConnectionError {}

/**
 * Settles like `operation`, but rejects if the connection stays down for `timeoutMs`. Without this, the client would
 * keep the command queued and reconnect indefinitely.
 */
function unlessAway<T>(redis: RedisPort, patienceMs: number, operation: Promise<T>): Promise<T> {
  if (patienceMs === Infinity) return operation;
  return new Promise<T>((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const onLost = (): void => {
      timer ??= setTimeout(() => {
        end();
        reject(new AwayTooLong(`no connection to ${redis.displayUrl} for ${patienceMs / 1000} s`));
      }, patienceMs);
    };
    const onReady = (): void => {
      clearTimeout(timer);
      timer = undefined;
    };
    const end = (): void => {
      onReady();
      redis.off('lost', onLost);
      redis.off('ready', onReady);
    };
    if (!redis.isReady) onLost();
    redis.on('lost', onLost);
    redis.on('ready', onReady);
    operation.finally(end).then(resolve, reject);
  });
}
