import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { BackgroundRunner } from '../../../src/broker/background-runner.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { renewalSeconds } from '../../../src/broker/leases/membership.ts';
import { RedisReplyError } from '../../../src/errors.ts';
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
  chores.every(0, 'It', () => Promise.resolve((runs += 1)));
  await jest.advanceTimersByTimeAsync(1000);
  expect(runs).toBeGreaterThan(5);
  expect(runs).toBeLessThan(15);
  ending.abort();
  await chores.stopped();
});

test.each<[kind: string, start: (runner: BackgroundRunner, run: () => Promise<void>) => Promise<void>, end: RegExp]>([
  [
    'a periodic job',
    (runner, run) => {
      runner.every(30, 'It', run);
      return runner.stopped();
    },
    /^INFO It works again, after \d\d\.\d s$/u,
  ],
  ['a startup step', (runner, run) => runner.runWithRetry('It', run), /^INFO It works now, after \d+\.\d s$/u],
])('%s that fails twice logs one error with advice, and then its recovery', async (_kind, start, end) => {
  const ending = new AbortController();
  const log: string[] = [];
  const runner = new BackgroundRunner({
    redis: {} as RedisPort,
    keys: new BrokerKeys(),
    logger: keepingLogger(log),
    signal: ending.signal,
  });
  let runs = 0;
  const done = start(runner, async () => {
    if ((runs += 1) <= 2) throw new RedisReplyError('OOM', 'OOM full');
  });
  await jest.advanceTimersByTimeAsync(200_000);
  ending.abort();
  await done;
  expect(log).toEqual([
    expect.stringMatching(/^ERROR It failed: OOM full: raise maxmemory/u),
    expect.stringMatching(/^DEBUG It failed: OOM full/u),
    expect.stringMatching(end),
  ]);
});

test.each([
  [20, 3600, 20 / 3],
  [60, 3600, 10],
  [20, 8, 2],
  [20, 0, 0.05],
])('a lease of %d s is renewed in time with a visibility timeout of %d s', (lease, visibility, expected) => {
  expect(renewalSeconds(lease, visibility)).toBe(expected);
});
