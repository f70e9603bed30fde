/**
 * Retry limits and backoff for result backend operations during an outage.
 * Counterparts: celery/backends/base.py (store_result, retry_policy), celery/utils/time.py
 * (get_exponential_backoff_interval), 5.6.3.
 *
 * Differs from Celery: without `result_backend_always_retry`, a Celery worker drops a result after 20 retries in about
 * 20 seconds, and with early acks the task is lost too. A celeriac worker keeps retrying for as long as it runs. A
 * client gives up as Celery does, because it can report the error to its caller.
 */
import type { Config } from '../config/config.ts';
import { SETTINGS } from '../config/table.ts';
import { ConfigError } from '../errors.ts';
import { backoffMs, type BackoffPolicy } from '../util/async/backoff.ts';

/** The `retry_policy` of Celery's base backend: 20 retries, the first immediately and then one per second. */
const CELERY_MAX_RETRIES = 20;
const CELERY_PAUSES: BackoffPolicy = { startMs: 0, stepMs: 1000, maxMs: 1000, jitter: 0 };

/**
 * A policy with over a day of total delay, or over 100,000 retries, gets no limit on outage time (`maxOutageMs`). That
 * limit is the sum of all delays, and adding up so many would slow down startup.
 */
const DAY_MS = 86_400_000;
const MAX_FINITE_RETRIES = 100_000;

/** A connection is also down while it opens, so even a policy without delays must allow time for that. */
const MIN_OUTAGE_MS = 1000;

export interface RetryPolicy {
  /** Maximum number of attempts after the first one. */
  readonly maxRetries: number;
  /** Returns the delay in milliseconds before the given retry, counted from 1. */
  pauseMs(retry: number): number;
  /**
   * Maximum time that the connection may be down, which is the sum of all retry delays (19 seconds with Celery's
   * defaults). A time limit is needed because the Redis client reconnects by itself, so there are no failed attempts to
   * count.
   */
  readonly maxOutageMs: number;
}

/**
 * Builds a retry policy from the settings.
 *
 * @param retryForever - true for a worker's writes, because the result of finished work must not be lost
 * @throws ConfigError if `retry_policy.max_retries` is invalid
 */
export function retryPolicy(config: Config, retryForever = false, random: () => number = Math.random): RetryPolicy {
  const maxRetries = transportMaxRetries(config);
  const { resultBackendBaseSleepBetweenRetriesMs: baseMs, resultBackendMaxSleepBetweenRetriesMs: maxMs } = config;
  if (config.resultBackendAlwaysRetry) return exponential(config.resultBackendMaxRetries, baseMs, maxMs, random);
  if (retryForever) return exponential(Infinity, baseMs, maxMs, random);
  return policy(maxRetries, (retry) => backoffMs(CELERY_PAUSES, retry));
}

/** Returns a policy that retries forever with the default delays, regardless of the settings. */
export function unlimitedRetries(maxMs = SETTINGS.result_backend_max_sleep_between_retries_ms.default): RetryPolicy {
  return exponential(Infinity, SETTINGS.result_backend_base_sleep_between_retries_ms.default, maxMs, Math.random);
}

/** One attempt, which waits for as long as the Redis client keeps its command. */
export const NO_RETRIES: RetryPolicy = { maxRetries: 0, pauseMs: () => 0, maxOutageMs: Infinity };

function transportMaxRetries(config: Config): number {
  const option = config.resultBackendTransportOptions['retry_policy'] as { readonly max_retries?: unknown } | undefined;
  if (option?.max_retries === null) return Infinity;
  const maxRetries = option?.max_retries ?? CELERY_MAX_RETRIES;
  if (typeof maxRetries === 'number' && maxRetries >= 0) return maxRetries;
  throw new ConfigError('result_backend_transport_options: retry_policy.max_retries must be a number from 0, or null');
}

function exponential(maxRetries: number, baseMs: number, maxMs: number, random: () => number): RetryPolicy {
  // Each delay is an exponentially growing base plus a random 0 to 100% of that base. The base is capped at `maxMs /
  // 2`, so that the sum stays within `maxMs`. Differs from Celery, which randomizes the whole delay, so that it can be
  // zero.
  const pauses = { startMs: baseMs, factor: 2, maxMs: maxMs / 2, jitter: 1 };
  return policy(maxRetries, (retry) => backoffMs(pauses, retry, random));
}

function policy(maxRetries: number, pauseMs: (retry: number) => number): RetryPolicy {
  if (maxRetries > MAX_FINITE_RETRIES) return { maxRetries, pauseMs, maxOutageMs: Infinity };
  let maxOutageMs = 0;
  for (let retry = 1; retry <= maxRetries && maxOutageMs < DAY_MS; retry += 1) maxOutageMs += pauseMs(retry);
  return { maxRetries, pauseMs, maxOutageMs: maxOutageMs >= DAY_MS ? Infinity : Math.max(maxOutageMs, MIN_OUTAGE_MS) };
}
