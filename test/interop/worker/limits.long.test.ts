/** Limits hold across all workers for tasks from Python producers, even when workers are killed. */
import { beforeEach, expect, test } from '@jest/globals';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { seededRandom } from '../../support/random.ts';
import { python, startWorker, type RunningWorker } from '../../support/processes.ts';
import { linesOf, mostAtOnce, type Line } from '../../support/run-lines.ts';
import { until } from '../../support/until.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'limits.mjs');
const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let log: string;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  log = join(tempFolder(), 'log');
  writeFileSync(log, '');
});

const start = (
  args: readonly string[] = ['-c', '10'],
  settings: Record<string, unknown> = {},
): Promise<RunningWorker> => startWorker({ broker: url }, { app: APP, args, settings });

/** Sends `count` tasks per key from Python, interleaving the keys. */
const send = (task: string, keysOf: readonly string[], count: number, ms = 0): Promise<unknown> =>
  python(
    { broker: url },
    `for i in range(${count}):
    for key in ${JSON.stringify(keysOf)}:
        app.send_task(${JSON.stringify(task)}, args=[${JSON.stringify(log)}], kwargs={'key': key, 'ms': ${ms}})`,
  );

const lines = (): Line[] => linesOf(log);
const ended = (): number => lines().filter(({ sign }) => sign === '-').length;

test('a per-key concurrency limit is enforced across two workers, and leaves no keys in Redis', async () => {
  const workers = [await start(), await start(['-c', '10', '-n', 'second@%h'])];
  await send('limits.by_key', ['a', 'b', 'c'], 40, 20);
  await until('all have run', () => ended() === 120);
  expect(mostAtOnce(lines())).toBe(2);
  await Promise.all(workers.map((worker) => worker.stop()));
  const left = (await redis.command('KEYS', `${keys.own}*`)) as string[];
  expect(left.filter((key) => /slot|running|line|queues:|waiting/u.test(key))).toEqual([]);
}, 300_000);

test.each([
  ['global', 'limits.slow'],
  ['per-worker', 'limits.own_rate'],
])(
  '450 tasks with a %s rate limit do not block other tasks',
  async (_whose, task) => {
    await send(task, ['slow'], 450);
    await send('limits.none', ['quick'], 1);
    await start(['-c', '1']);
    await until('the other has run', () => lines().some(({ key }) => key === 'quick'));
    // One task starts every six seconds, so all of them would take 45 minutes.
    expect(lines().filter(({ key, sign }) => key === 'slow' && sign === '+').length).toBeLessThan(15);
  },
  300_000,
);

test('when workers are killed at random, the concurrency limit is never exceeded, none of its slots leaks and no task is lost', async () => {
  const settings = { celeriac_lease_seconds: 4, celeriac_recovery_interval: 0.5 };
  const random = seededRandom(7);
  await send('limits.by_key_late', ['a', 'b', 'c'], 40, 100);
  const workers = await Promise.all(
    ['a', 'b', 'c', 'd'].map((name) => start(['-c', '4', '-n', `${name}@%h`], settings)),
  );
  let enough = 0;
  for (const worker of workers.slice(1)) {
    enough += 3 + random.below(20);
    await until('some have run', () => ended() >= enough);
    await worker.kill();
    appendFileSync(log, `! ${worker.pid}\n`);
  }
  const results = async (): Promise<number> => ((await redis.command('KEYS', 'celery-task-meta-*')) as string[]).length;
  await until('all have run', async () => (await results()) === 120);
  expect(mostAtOnce(lines())).toBe(2);
  const left = async (): Promise<unknown[]> =>
    Promise.all(['unacked*', `${admissionKeys.running(keys, '')}*`].map((pattern) => redis.command('KEYS', pattern)));
  // A worker that was killed between storing the result and the ack holds the message until its lease expires.
  await until('the dead to hold nothing', async () => (await left()).flat().length === 0);
  await workers[0]?.stop();
  expect(await left()).toEqual([[], []]);
}, 300_000);

test('rate-limited tasks survive a worker restart without blocking the queue, and Python can restore them', async () => {
  const first = await start(['-c', '1']);
  await send('limits.slow', ['slow'], 20);
  await until('they wait', async () => (await redis.command('ZCARD', keys.waiting('celery'))) === 19);
  await first.stop();
  expect(await redis.command('LLEN', 'celery')).toBe(0);
  expect(await redis.command('ZCARD', keys.waiting('celery'))).toBe(19);
  const second = await start(['-c', '1']);
  await send('limits.none', ['quick'], 1);
  await until('the next runs', () => lines().some(({ key }) => key === 'quick'));
  await second.kill();
  // Simulate a Python worker that restores unacked messages two hours later.
  const waiting = await redis.command('ZCARD', keys.waiting('celery'));
  expect(waiting).toBeGreaterThan(10);
  expect(await python({ broker: url }, 'import restore')).toMatchObject({ error: null, left: 0 });
  expect(await redis.command('LLEN', 'celery')).toBeGreaterThanOrEqual(Number(waiting));
}, 300_000);

test('with fairBy, a task starts promptly despite a burst of 3,000 tasks with another key', async () => {
  const settings = { celeriac_queue_limits: { celery: { fairBy: 'key' } } };
  await start(['-c', '2'], settings);
  await send('limits.none', ['burst'], 3000, 20);
  await send('limits.none', ['other'], 1);
  const before = lines().length;
  await until('the other has run', () => lines().some(({ key }) => key === 'other'));
  const at = lines().findIndex(({ key }) => key === 'other');
  // About 100 tasks run per second, and each writes two lines.
  expect(at - before).toBeLessThan(400);
  expect(at).toBeLessThan(5000);
}, 300_000);

test('remote control shows a limit and changes it at runtime', async () => {
  await start(['-c', '10']);
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const limits = async (): Promise<Record<string, { concurrency: number; running: object; waiting: object }>> =>
    Object.values((await client.control.inspect({ timeout: 30, limit: 1 }).request('limits')) ?? {})[0] as never;
  await send('limits.by_key', ['a'], 8, 60_000);
  await until('two run', () => lines().length === 2);
  await until('six wait', async () => (await redis.command('ZCARD', keys.waiting('celery'))) === 6);
  expect((await limits())['limits.by_key']).toEqual({
    concurrency: 2,
    rate: null,
    running: { a: 2 },
    waiting: { a: 6 },
    holders: { a: [0, 1].map(() => ({ id: expect.any(String), state: 'running' })) },
  });
  const change = { name: 'limits.by_key', what: 'concurrency', value: '5' };
  await client.control.broadcast('limit', change, { reply: true, timeout: 30, limit: 1 });
  await until('five run', () => lines().length === 5);
  expect((await limits())['limits.by_key']).toMatchObject({ concurrency: 5, running: { a: 5 }, waiting: { a: 3 } });
}, 300_000);

test("a call without a valid limit key either shares a key or fails, depending on the task's option", async () => {
  const worker = await start();
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const open = [null, null].map((key) => client.sendTask('limits.by_key', { args: [log, key] }));
  for (const sent of open) await (await sent).get({ timeout: 30 });
  await until('it says so', () => worker.output().includes('shares its limit'));
  expect(worker.output().split('shares its limit').length).toBe(2);
  const refused = await client.sendTask('limits.strict', { args: [log, null] });
  await expect(refused.get({ timeout: 30 })).rejects.toThrow(
    'the message has null in its argument key, by which it is limited',
  );
  for (let i = 0; i < 3; i += 1)
    await expect((await client.sendTask('limits.fails')).get({ timeout: 30 })).rejects.toThrow('always');
}, 300_000);
