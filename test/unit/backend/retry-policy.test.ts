import { describe, expect, test } from '@jest/globals';
import { retryPolicy } from '../../../src/backend/retry-policy.ts';
import type { Config } from '../../../src/config/config.ts';
import { configWith } from './config-with.ts';

const withTransportRetries = (count: number | null): Config =>
  configWith({ resultBackendTransportOptions: { retry_policy: { max_retries: count } } });

describe("the result backend's retry policy", () => {
  test('a client gives up as Celery does: 20 retries, the first at once, then one a second', () => {
    const policy = retryPolicy(configWith());
    expect(policy.maxRetries).toBe(20);
    expect([1, 2, 3, 20].map((retry) => policy.pauseMs(retry))).toEqual([0, 1000, 1000, 1000]);
    expect(retryPolicy(withTransportRetries(3)).maxRetries).toBe(3);
  });

  test('a client retries forever if max_retries is null, as in Celery', () => {
    expect(retryPolicy(withTransportRetries(null))).toMatchObject({ maxRetries: Infinity, maxOutageMs: Infinity });
  });

  test('a worker retries forever, unless result_backend_always_retry is set together with a retry limit', () => {
    expect(retryPolicy(configWith(), true).maxRetries).toBe(Infinity);
    expect(retryPolicy(configWith({ resultBackendMaxRetries: 5 }), true).maxRetries).toBe(Infinity);
    expect(
      retryPolicy(configWith({ resultBackendAlwaysRetry: true, resultBackendMaxRetries: 5 }), true).maxRetries,
    ).toBe(5);
    expect(retryPolicy(configWith({ resultBackendAlwaysRetry: true })).maxRetries).toBe(Infinity);
  });

  test('the longest tolerated outage is the sum of all retry delays, and at least a second', () => {
    expect(retryPolicy(configWith()).maxOutageMs).toBe(19_000);
    expect(retryPolicy(withTransportRetries(1)).maxOutageMs).toBe(1000);
    expect(retryPolicy(configWith(), true).maxOutageMs).toBe(Infinity);
    expect(
      retryPolicy(configWith({ resultBackendAlwaysRetry: true, resultBackendMaxRetries: 6 }), false, () => 1)
        .maxOutageMs,
    ).toBe(1260);
    expect(
      retryPolicy(
        configWith({
          resultBackendAlwaysRetry: true,
          resultBackendMaxRetries: Infinity,
          resultBackendBaseSleepBetweenRetriesMs: 0,
        }),
      ).maxOutageMs,
    ).toBe(Infinity);
  });

  test('retry delays double up to the maximum, and half of each delay is random jitter', () => {
    const least = retryPolicy(configWith({ resultBackendAlwaysRetry: true }), false, () => 0);
    const most = retryPolicy(configWith({ resultBackendAlwaysRetry: true }), false, () => 1);
    expect([1, 2, 3, 30, 5000].map((retry) => least.pauseMs(retry))).toEqual([10, 20, 40, 5000, 5000]);
    expect([1, 2, 3, 30, 5000].map((retry) => most.pauseMs(retry))).toEqual([20, 40, 80, 10_000, 10_000]);
    const own = retryPolicy(
      configWith({
        resultBackendAlwaysRetry: true,
        resultBackendBaseSleepBetweenRetriesMs: 100,
        resultBackendMaxSleepBetweenRetriesMs: 150,
      }),
      false,
      () => 1,
    );
    expect(own.pauseMs(1)).toBe(150);
  });
});
