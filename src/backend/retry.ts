/** The retry loop of all result backends. Each backend supplies the classification of its errors. */
import { BackendError } from '../errors.ts';
import { isOutage } from '../redis/base/classify-error.ts';
import { pause } from '../util/async/sleep.ts';
import type { RetryPolicy } from './retry-policy.ts';

export interface RetryOptions {
  readonly retry: RetryPolicy;
  /** Aborted when the backend closes, which stops all retries. */
  readonly signal: AbortSignal;
  /** Describes a failed attempt. Returns null if the server did not cause the error, which is then rethrown as is. */
  readonly classify: (error: unknown) => { readonly reason: string; readonly isRetryable: boolean } | null;
  /** Called before the delay that precedes a retry. `attempts` is the number of failures so far. */
  readonly onRetry?: (attempts: number, reason: string) => void;
}

/**
 * Runs an idempotent operation with retries. Rejects with a BackendError whose message starts with `what` if an error is
 * not retryable, the retries are exhausted, or the signal aborts.
 */
export async function runWithRetries<T>(what: string, options: RetryOptions, operation: () => Promise<T>): Promise<T> {
  const { retry, signal, classify, onRetry } = options;
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await operation();
    } catch (cause) {
      if (signal.aborted) throw new BackendError(`${what}: the result backend is closed`, { cause });
      const failure = classify(cause);
      if (failure === null) throw cause;
      const { reason, isRetryable } = failure;
      if (!isRetryable && isOutage(cause)) throw outageError(`${what}: ${reason}`, cause);
      if (!isRetryable) throw new BackendError(`${what}: ${reason}`, { cause });
      if (attempts > retry.maxRetries) throw outageError(`${what}: ${retriesExhausted(attempts, reason)}`, cause);
      onRetry?.(attempts, reason);
      await pause(retry.pauseMs(attempts), signal);
    }
  }
}

const OUTAGE = Symbol.for('celeriac.outage');

/** Returns the error of an operation that would succeed if the server were available. */
export function outageError(message: string, cause?: unknown): BackendError {
  return markOutage(new BackendError(message, { cause }));
}

export function markOutage<Thrown extends Error>(error: Thrown): Thrown {
  return Object.defineProperty(error, OUTAGE, { value: true });
}

export function isBackendOutage(error: unknown): boolean {
  return isOutage(error) || (error instanceof Error && OUTAGE in error);
}

export function retriesExhausted(attempts: number, reason: string): string {
  return `failed after ${attempts} ${attempts === 1 ? 'attempt' : 'attempts'}: ${reason}`;
}
