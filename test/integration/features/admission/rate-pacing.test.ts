/** Rate limits are paced by Redis' clock, however irregularly workers request permits. */
import { expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import {
  declareLimits,
  changeLimitConfig,
  reopenWaitLists,
} from '../../../../src/features/admission/limits/limit-config.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { parseLimitConfig } from '../../../../src/features/admission/limits/options.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { openLines, stand } from '../../../support/lines.ts';
import { seededRandom } from '../../../support/random.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const keys = new BrokerKeys();
const server = useRedis();

test('a rate of 10/s lets at most 11 tasks start in any second', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const allowance = parseLimitConfig('limits', { rate: '10/s', concurrency: 1000 });
  await redis.command('HSET', admissionKeys.limits(keys), 'api', JSON.stringify(allowance));
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  const lines = autoClose(openLines(url, redis));
  const fields = Array.from({ length: 60 }, (_, i) => `m${i}`);
  for (const field of fields) await stand(lines, redis, field, 'api');
  await lines.idle();
  const random = seededRandom(11);
  const starts: number[] = [];
  while (starts.length < 45) {
    // A permit's name contains the time at which Redis granted it.
    for (const { permit } of await lines.take('w', ['celery'], 100, 1e6))
      starts.push(Number(/\/([\d.]+):/u.exec(permit ?? '')?.[1]));
    await new Promise((resolve) => setTimeout(resolve, random.below(40)));
  }
  const inASecondFrom = (from: number): number => starts.filter((at) => at >= from && at < from + 1).length;
  expect(Math.max(...starts.map(inASecondFrom))).toBeLessThanOrEqual(11);
  expect((starts.at(-1) as number) - (starts[0] as number)).toBeGreaterThan(4.1);
});

test.each([
  ['5/s', 5],
  ['200/s', 200],
])('a strict rate of %s has no more than %i permits in any second, also after pauses', async (rate, count) => {
  const url = server.freshDb();
  const redis = testPort(url);
  await declareLimits(redis, keys, new Map([['api', parseLimitConfig('limits', { rate: '1/h', strictRate: true })]]));
  await changeLimitConfig(redis, keys, ['celery'], 'api', parseLimitConfig('limit', { rate }));
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  const lines = autoClose(openLines(url, redis));
  await Promise.all(Array.from({ length: 3 * count }, (_, i) => stand(lines, redis, `m${i}`, 'api')));
  await lines.idle();
  const random = seededRandom(11);
  const starts: number[] = [];
  for (let hasPaused = false; starts.length < 3 * count;) {
    for (const { permit } of await lines.take('w', ['celery'], 100, 1e6))
      starts.push(Number(/\/([\d.]+):/u.exec(permit ?? '')?.[1]));
    const pauses: boolean = !hasPaused && starts.length >= count;
    hasPaused ||= pauses;
    await new Promise((resolve) => setTimeout(resolve, pauses ? 700 : random.below(10)));
  }
  expect(Math.min(...starts.slice(count).map((at, i) => at - (starts[i] as number)))).toBeGreaterThan(0.9989);
});

test('a limit with corrupt configuration admits all tasks, and does not affect other limits', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  await redis.command('HSET', admissionKeys.limits(keys), 'whole', '{"concurrency":1}', 'damaged', '{"concurrency":');
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  const lines = autoClose(openLines(url, redis));
  for (const limit of ['whole', 'whole', 'damaged', 'damaged']) await stand(lines, redis, randomUUID(), limit);
  await lines.idle();
  const started = [...(await lines.take('w', ['celery'], 100, 1e6)), ...(await lines.take('w', ['celery'], 100, 1e6))];
  expect(started).toHaveLength(3);
  expect(await redis.command('ZCARD', keys.held('w'))).toBe(3);
});

const perHour = parseLimitConfig('limits', { rate: '1/h' });
const often = parseLimitConfig('limits', { rate: '1000/s' });
test.each<[string, readonly string[], (redis: RedisPort) => Promise<unknown>]>([
  ['changed while workers run', [], (redis) => changeLimitConfig(redis, keys, ['celery'], 'api', often)],
  [
    'changed in the code',
    [],
    async (redis) =>
      reopenWaitLists(redis, keys, ['celery'], await declareLimits(redis, keys, new Map([['api', often]]))),
  ],
  ['removed from the code', ['api'], (redis) => reopenWaitLists(redis, keys, ['celery'], [], ['api'])],
])(
  'tasks that wait for a rate limit are not delayed by its old rate once the limit is %s',
  async (_what, ended, change) => {
    const url = server.freshDb();
    const redis = testPort(url);
    await declareLimits(redis, keys, new Map([['api', perHour]]));
    await redis.command('HSET', keys.member('w'), 'node', 'w');
    const before = autoClose(openLines(url, redis));
    const after = autoClose(openLines(url, redis, { ended }));
    for (const key of ['a', 'a', 'a', 'b']) await stand(before, redis, randomUUID(), `api:${key}`);
    await before.idle();
    expect(await before.take('w', ['celery'], 100, 1e6)).toHaveLength(2);
    expect(await before.take('w', ['celery'], 100, 1e6)).toHaveLength(0);
    await change(redis);
    let started = 0;
    await until(
      'the others to start',
      async () => (started += (await after.take('w', ['celery'], 100, 1e6)).length) === 2,
    );
    // No task was waiting for this key, but its next task must not wait for the old rate either.
    await stand(after, redis, randomUUID(), 'api:b');
    await after.idle();
    // Workers do this periodically, because other workers may still use a limit that was removed.
    await after.maintain();
    await until('the next to start', async () => (await after.take('w', ['celery'], 100, 1e6)).length === 1);
  },
);

test('a new task does not overtake a waiting task, even if the rate limit would let it start', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  await declareLimits(redis, keys, new Map([['api', parseLimitConfig('limits', { concurrency: 1 })]]));
  await redis.command('HSET', keys.member('w'), 'node', 'w');
  const lines = autoClose(openLines(url, redis));
  await stand(lines, redis, 'first', 'api');
  await lines.idle();
  await stand(lines, redis, 'second', 'api', false);
  await lines.idle();
  expect((await lines.take('w', ['celery'], 100, 1e6)).map(({ field }) => field)).toEqual(['first']);
});
