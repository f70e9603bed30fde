import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { BackgroundRunner } from '../../../src/broker/background-runner.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { renewalSeconds } from '../../../src/broker/leases/membership.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('a periodic job with an interval of 0 does not busy-loop', async () => {
  const ending = new AbortController();
  const chores = new BackgroundRunner({
    redis: {} as RedisPort,
    keys: new BrokerKeys(),
    logger: keepingLogger(),
    signal: ending.signal,
  });
  let runs = 0;
  const done = chores.runPeriodically('It', 0, () => Promise.resolve((runs += 1)));
  await jest.advanceTimersByTimeAsync(1000);
  expect(runs).toBeGreaterThan(5);
  expect(runs).toBeLessThan(15);
  ending.abort();
  await done;
});

test.each([
  [20, 3600, 20 / 3],
  [60, 3600, 10],
  [20, 8, 2],
  [20, 0, 0.05],
])('a lease of %d s is renewed in time with a visibility timeout of %d s', (lease, visibility, expected) => {
  expect(renewalSeconds(lease, visibility)).toBe(expected);
});
