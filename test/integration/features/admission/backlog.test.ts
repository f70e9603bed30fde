/**
 * Flower and autoscalers measure a queue with LLEN. For a queue whose tasks are in wait lists, a mirror list has the
 * backlog's length.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { requeueAbandoned } from '../../../../src/broker/places/abandoned.ts';
import { Places } from '../../../../src/broker/places/places.ts';
import { brokerSettings } from '../../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testChannel, testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { openLines, stand } from '../../../support/lines.ts';
import { startWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const keys = new BrokerKeys();
const backlog = 'celeriac:backlog:celery';
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  await redis.command('HSET', keys.member('w'), 'node', 'w');
});

/** Returns the length that monitors see, and the actual number of waiting tasks. */
const lengths = (): Promise<unknown[]> =>
  redis.pipeline([
    ['LLEN', backlog],
    ['ZCARD', keys.waiting('celery')],
  ]);

/** Adds waiting tasks without updating the backlog list. */
async function wait(count: number): Promise<void> {
  const fields = Array.from({ length: count }, (_, i) => [9e9, `old${i}`]).flat();
  for (const key of [keys.unackedIndex, keys.waiting('celery')]) await redis.command('ZADD', key, ...fields);
}

test('the length of the backlog list in Redis equals the number of tasks that wait for a limit', async () => {
  const lines = autoClose(openLines(url, redis, { shownQueues: ['celery'] }));
  for (const key of ['a', 'a', 'a', 'b']) await stand(lines, redis, `${key}${Math.random()}`, `turns:${key}`);
  await lines.idle();
  expect(await lengths()).toEqual([4, 4]);
  await lines.take('w', ['celery'], 3, 1e6);
  expect(await lengths()).toEqual([1, 1]);
  await wait(12_000);
  await lines.maintain();
  expect(await lengths()).toEqual([12_001, 12_001]);
});

test('a queue without a limit gets no backlog list, and a leftover list is deleted once it drains', async () => {
  const lines = autoClose(openLines(url, redis));
  await stand(lines, redis, 'waits', 'api');
  await lines.idle();
  await lines.maintain();
  expect(await lengths()).toEqual([0, 1]);
  await redis.command('RPUSH', backlog, '', '', '');
  await lines.maintain();
  expect(await lengths()).toEqual([1, 1]);
  await lines.take('w', ['celery'], 1, 1e6);
  // No task waits, but a new worker must still see that the leftover list needs maintenance.
  const { channel } = testChannel(url);
  await channel.redis.connect();
  expect(await channel.hasWaiting()).toBe(true);
  await lines.maintain();
  expect(await channel.hasWaiting()).toBe(false);
});

test('purge and recover empty the backlog list', async () => {
  const settings = brokerSettings(new Celeriac('test', { brokerUrl: url }).config, 'write');
  const lines = autoClose(openLines(url, redis, { shownQueues: ['celery'] }));
  await wait(700);
  await lines.maintain();
  expect(await new Places(redis, settings).purge(['celery'])).toBe(700);
  expect(await lengths()).toEqual([0, 0]);
  await wait(700);
  await lines.maintain();
  expect(await lengths()).toEqual([700, 700]);
  await requeueAbandoned({ redis, settings, logger: keepingLogger(), quarantineMaxLength: 10 });
  expect(await lengths()).toEqual([0, 0]);
});

test('waiting tasks still start if the backlog key has the wrong Redis type', async () => {
  await redis.command('SET', backlog, 'mine');
  const lines = autoClose(openLines(url, redis, { shownQueues: ['celery'] }));
  await stand(lines, redis, 'waits', 'turns:a');
  await lines.idle();
  await lines.maintain();
  expect(await lines.take('w', ['celery'], 1, 1e6)).toHaveLength(1);
  expect(await redis.command('GET', backlog)).toBe('mine');
});

test('the backlog length stays correct when the last worker stops or is killed, and activeQueues lists the backlog', async () => {
  const settings = { celeriac_queue_limits: { celery: { fairBy: '0' } } };
  const start = (): ReturnType<typeof startWorker> => startWorker({ broker: url }, { settings, args: ['-c', '1'] });
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const first = await start();
  for (let i = 0; i < 50; i += 1) await client.sendTask('tasks.sleep', { args: [600] });
  await until('all but one to wait', async () => (await redis.command('LLEN', backlog)) === 49);
  const answers = await client.control.inspect({ timeout: 60, limit: 1 }).activeQueues();
  expect(Object.values(answers ?? {}).map((queues) => queues.map(({ name }) => name))).toEqual([['celery', backlog]]);
  await first.kill();
  expect(await lengths()).toEqual([49, 49]);
  const second = await start();
  await until('the next to run', async () => (await redis.command('LLEN', backlog)) === 48);
  second.child.kill('SIGQUIT');
  await second.ended;
  const [shown, waiting] = await lengths();
  expect(shown).toBe(waiting);
  expect(shown).toBeGreaterThanOrEqual(48);
});
