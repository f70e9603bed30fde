import { expect, test } from '@jest/globals';
import { publishRetry } from '../../../../src/broker/routing/publish-retry.ts';
import { resolveConfig, type Settings } from '../../../../src/config/config.ts';

const of = (explicit: Settings): unknown[] => {
  const { retryOnConnect, retryOnLoss, maxRetries, backoff } = publishRetry(resolveConfig({ explicit }));
  return [retryOnConnect, retryOnLoss, maxRetries, backoff?.startMs, backoff?.stepMs, backoff?.maxMs];
};

test.each<[Settings, unknown[]]>([
  [{}, [true, true, 3, 0, 200, 1000]],
  [{ task_publish_retry: false }, [false, false, 3, 0, 200, 1000]],
  [{ task_publish_retry_policy: { max_retries: 0 } }, [false, false, 0, 1000, 1000, 1000]],
  [{ task_publish_retry_policy: { max_retries: null, interval_start: 0 } }, [true, true, Infinity, 0, 1000, 1000]],
])('the publish retry policy follows the settings %j', (settings, expected) => {
  expect(of(settings)).toEqual(expected);
});

test('task_publish_retry_policy rejects a non-numeric value', () => {
  expect(() => of({ task_publish_retry_policy: { max_retries: 'many' } })).toThrow(
    'task_publish_retry_policy: max_retries must be a number from 0, not "many"',
  );
});
