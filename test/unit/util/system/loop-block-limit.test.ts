import { expect, test } from '@jest/globals';
import { LoopBlockLimit } from '../../../../src/util/system/loop-block-limit.ts';

test.each([
  [{}, 3600],
  [{ timeLimitSeconds: 0 }, 3600],
  [{ timeLimitSeconds: 10 }, 40],
  [{ timeLimitSeconds: 10, fixedSeconds: 0 }, 40],
  [{ timeLimitSeconds: 10, fixedSeconds: 5 }, 5],
  [{ fixedSeconds: 2 ** 40 }, 2 ** 31 - 1],
])('the settings %j limit the time for which the event loop may be blocked to %d s', (settings, seconds) => {
  expect(new LoopBlockLimit({ defaultSeconds: 3600, ...settings }).seconds).toBe(seconds);
});

test('the limit follows the largest time limit of the running tasks, and never falls below its base', () => {
  const limit = new LoopBlockLimit({ defaultSeconds: 100 });
  const [short, long, longest] = [{}, {}, {}];
  const after = (change: () => void): number => (change(), limit.seconds);
  expect([
    after(() => limit.allow(short, 1)),
    after(() => limit.allow(longest, 900)),
    after(() => limit.allow(long, 300)),
    after(() => limit.release(longest)),
    after(() => limit.allow(long, 200)),
    after(() => limit.allow(long, null)),
  ]).toEqual([100, 930, 930, 330, 230, 100]);
});

test('no task raises a limit that the user has set', () => {
  const limit = new LoopBlockLimit({ defaultSeconds: 3600, fixedSeconds: 5 });
  limit.allow({}, 300);
  expect(limit.seconds).toBe(5);
});
