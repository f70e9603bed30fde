/** Backlogs in a Redis that is near or above `maxmemory` (src/redis/memory/README.md). */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { Worker } from '../../../src/app/worker.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, chain, chord, currentTask } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { infoFields, infoText } from '../../../src/redis/connection/server-info.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { makeDue } from '../../support/time-passes.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const keys = new BrokerKeys();
/** The results of this many tasks exceed the credit with which a worker starts. */
const COUNT = 1500;
const ORDERED = { limits: { concurrency: 1, keepOrder: true } };

let url: string;
let redis: RedisPort;
let lines: string[];
let ran: number[];

beforeEach(async () => {
  ({ url } = await startServer());
  redis = testPort(url);
  lines = [];
  ran = [];
  await redis.command('SETRANGE', 'other-data', 10_000_000, 'x');
});

function appOf(settings: Settings = {}): Celeriac {
  const app = autoClose(new Celeriac('shop', { broker_url: url, result_backend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines), env: {} });
  return app;
}

const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const record = (n: number): void => void ran.push(n);
const size = async (command: string, key: string): Promise<number> => Number(await redis.command(command, key));
const info = async (name: string): Promise<string> => infoFields(await infoText(redis, 'all')).get(name) ?? '';
const used = async (): Promise<number> => Number(await info('used_memory'));
const calls = async (command: string): Promise<number> => Number(/\d+/.exec(await info(`cmdstat_${command}`))?.[0]);
const logged = (text: string): Promise<void> => until(text, () => lines.some((line) => line.includes(text)));

/** Sets `maxmemory` so that this fraction of it is in use. Returns the limit. */
async function fillTo(fraction: number): Promise<number> {
  const limit = Math.round((await used()) / fraction);
  await redis.command('CONFIG', 'SET', 'maxmemory', limit);
  return limit;
}

async function hideLimit(): Promise<void> {
  await redis.command('ACL', 'SETUSER', 'worker', 'on', '>secret', '~*', 'allchannels', '+@all', '-info');
  url = url.replace('//', '//worker:secret@');
}

async function start(app: Celeriac): Promise<Worker> {
  const worker = testWorker(app, { concurrency: 10 });
  await worker.start();
  return worker;
}

async function expectSuccesses(count: number, results = redis): Promise<void> {
  await until('no message is left', async () => (await redis.command('EXISTS', 'celery', keys.unacked)) === 0);
  await until('all tasks have succeeded', () => lines.filter((line) => line.includes('] succeeded')).length >= count);
  const stored = (await results.command('KEYS', 'celery-task-meta-*')) as string[];
  const metas = (await results.command('MGET', ...stored)) as string[];
  expect(metas.filter((meta) => meta.includes('"SUCCESS"')).length).toBe(count);
}

describe.each(['known', 'unknown'])('a Redis that stays above its %s limit', (limit) => {
  beforeEach(async () => {
    if (limit === 'unknown') await hideLimit();
  });

  test.each([
    ['plain', {}],
    ['late-ack', { acksLate: true, trackStarted: true }],
    ['limited', { acksLate: true, limits: { concurrency: 5 } }],
  ])('drains a backlog of %s tasks', async (_kind, options) => {
    const app = appOf();
    const task = app.task('work', options, record);
    await Promise.all(range(COUNT).map((n) => task.delay(n)));
    await fillTo(2);
    await start(app);
    await expectSuccesses(COUNT);
    expect(ran.toSorted((a, b) => a - b)).toEqual(range(COUNT));
    expect(lines.filter((line) => /^(?:ERROR|CRITICAL)/.test(line))).toEqual([]);
  });

  test('completes chains, chords, jobs, and the retries of unique tasks', async () => {
    const app = appOf({ task_acks_late: true });
    const echo = app.task('echo', (value: unknown) => value);
    const job = app.task('job', { job: true }, () => 1);
    const flaky = app.task('flaky', { unique: { by: 'key' } }, (key: string) => {
      const task = currentTask();
      if (task.request.retries === 0) throw task.retry({ countdown: 0 });
      return key;
    });
    await chain(echo.s(1), chord([echo.s(), echo.s()], echo.s())).applyAsync();
    await chord(
      range(400).map((n) => echo.s(n)),
      echo.s(),
    ).applyAsync();
    await job.delay();
    await flaky.delay('a');
    await fillTo(2);
    await start(app);
    await expectSuccesses(407);
  });

  test('leaves ETA tasks in their order without spinning, serves what can run, and parks them later', async () => {
    const app = appOf();
    const task = app.task('work', record);
    await Promise.all(range(COUNT).map((n) => task.applyAsync({ args: [n], countdown: 3600, priority: 9 })));
    const list = keys.list('celery', 9);
    const queued = (await redis.command('LRANGE', list, 0, -1)) as string[];
    await task.delay(-1);
    const urgent = (await redis.command('RPOP', 'celery')) as string;
    await fillTo(2);
    await start(app);
    await logged('Tasks behind them wait too');
    await redis.command(
      'EVAL',
      "redis.call('PERSIST', KEYS[1]) redis.call('LPUSH', KEYS[1], ARGV[1])",
      1,
      'celery',
      urgent,
    );
    await until('the urgent task has run', () => ran.length === 1);

    const [before, startedAt] = [await calls('evalsha'), performance.now()];
    await until('the worker has polled', async () => (await calls('evalsha')) > before + 15);
    expect(performance.now() - startedAt).toBeGreaterThan(250);
    const left = (await redis.command('LRANGE', list, 0, -1)) as string[];
    expect(left.length).toBeGreaterThan(COUNT - 600);
    expect(left).toEqual(queued.slice(0, left.length));

    await redis.command('CONFIG', 'SET', 'maxmemory', 0);
    await until('all are parked', async () => (await size('ZCARD', keys.parked('celery'))) === COUNT);
  });

  test('stops growing if results are larger than their messages, and stores all of them once it has room', async () => {
    const app = appOf();
    const task = app.task('work', { acksLate: true }, (n: number) => 'x'.repeat(20_000 + ran.push(n)));
    await Promise.all(range(500).map((n) => task.delay(n)));
    await fillTo(1.1);
    await start(app);
    await logged('more than their messages free');
    await until('all have run', () => ran.length === 500);
    expect(await size('HLEN', keys.unacked)).toBeGreaterThan(400);
    await redis.command('CONFIG', 'SET', 'maxmemory', 0);
    await expectSuccesses(500);
  });
});

test('a limited backlog does not push Redis over its limit', async () => {
  const app = appOf();
  const gate = Promise.withResolvers<undefined>();
  const task = app.task('work', { acksLate: true, limits: { concurrency: 10 } }, () => gate.promise);
  await Promise.all(range(6000).map(() => task.delay()));
  const limit = await fillTo(0.83);
  await start(app);
  onCleanup(() => gate.resolve(undefined));
  await logged('Tasks behind them wait too');
  expect(await used()).toBeLessThan(limit);
  expect(await size('LLEN', 'celery')).toBeGreaterThan(3000);
  gate.resolve(undefined);
  await expectSuccesses(6000);
});

test('a backlog of ETA tasks drains as they become due', async () => {
  const app = appOf();
  const task = app.task('work', record);
  await Promise.all(range(COUNT).map((n) => task.applyAsync({ args: [n], countdown: 2 })));
  await fillTo(2);
  await start(app);
  await expectSuccesses(COUNT);
});

test('a backlog of large ETA messages does not push Redis over its limit, and drains', async () => {
  const app = appOf();
  const task = app.task('work', (text: string) => text.length);
  const text = randomBytes(50_000).toString('hex');
  const eta = new Date(Date.now() + 3_600_000);
  for (let i = 0; i < 250; i++) await task.applyAsync({ args: [text], eta });
  const limit = await fillTo(0.9);
  await start(app);
  await logged('Tasks behind them wait too');
  await until('Redis is below its limit', async () => (await used()) < limit);
  expect(await size('LLEN', 'celery')).toBeGreaterThan(0);
  await until('all were due', async () => {
    await makeDue(redis);
    return (await redis.command('EXISTS', 'celery', keys.unacked)) === 0;
  });
  await expectSuccesses(250);
});

test.each([
  { filling: 0.97, acksLate: true, concurrency: 10 },
  { filling: 2, acksLate: false, concurrency: 100 },
])('a backlog of failing tasks drains: %j', async ({ filling, acksLate, concurrency }) => {
  await hideLimit();
  const app = appOf();
  const error = new Error('broken');
  error.stack = `Error: broken${'\n    at step (/app/node_modules/some-package/dist/some-folder/some-file.js:100:10)'.repeat(15)}`;
  const task = app.task('work', { acksLate }, () => {
    throw error;
  });
  const results = await Promise.all(range(COUNT).map(() => task.delay()));
  await fillTo(filling);
  await testWorker(app, { concurrency }).start();
  const stored = results.map(({ id }) => `celery-task-meta-${id}`);
  await until('no message is left', async () => (await redis.command('EXISTS', 'celery', keys.unacked)) === 0);
  await until('all are stored', async () => (await redis.command('EXISTS', ...stored)) === COUNT);
  const metas = (await redis.command('MGET', ...stored)) as string[];
  expect(metas.filter((meta) => /"FAILURE".*"Error: broken\\n +at /.test(meta))).toHaveLength(COUNT);
  expect(metas.at(-1)).toContain('Redis is full');
});

test('duplicates of a unique task stay queued, and the retry that they wait for is fetched from behind them', async () => {
  const app = appOf();
  const gate = Promise.withResolvers<undefined>();
  app.task('work', { unique: { onDuplicate: 'join' } }, async () => {
    const task = currentTask();
    await gate.promise;
    if (task.request.retries === 0 && ran.length === 0) throw task.retry({ countdown: 0 });
    record(await size('LLEN', 'celery'));
  });
  const sender = appOf();
  const results = await Promise.all(range(600).map(() => sender.sendTask('work')));
  await fillTo(0.9);
  await start(app);
  onCleanup(() => gate.resolve(undefined));
  await logged('Tasks behind them wait too');
  gate.resolve(undefined);
  await Promise.all(results.map((result) => result.get({ timeout: 60 })));
  expect(ran[0]).toBeGreaterThan(200);
});

test('duplicates of a unique task drain if its replacement is behind them', async () => {
  const app = appOf();
  const other = app.task('other', () => 'done');
  app.task('work', { unique: { onDuplicate: 'join' } }, () => currentTask().replace(other.s()));
  const sender = appOf();
  const results = await Promise.all(range(600).map(() => sender.sendTask('work')));
  await fillTo(0.9);
  await start(app);
  expect(new Set(await Promise.all(results.map((result) => result.get({ timeout: 60 }))))).toEqual(new Set(['done']));
});

test('the ETA messages of a task that is over its rate limit stay queued', async () => {
  const app = appOf();
  const task = app.task('work', { rateLimit: '20/s' }, record);
  await Promise.all(range(45).map((n) => task.delay(n)));
  await Promise.all(range(COUNT).map((n) => task.applyAsync({ args: [n], countdown: 3600 })));
  await fillTo(0.9);
  await start(app);
  await logged('Tasks behind them wait too');
  await until('the tasks without an ETA have run', () => ran.length === 45);
  expect(await size('LLEN', 'celery')).toBeGreaterThan(COUNT - 600);
  await redis.command('CONFIG', 'SET', 'maxmemory', 0);
  await until('all are parked', async () => (await size('ZCARD', keys.parked('celery'))) === COUNT);
});

test('the records of prefetched jobs do not keep a backlog of jobs from draining', async () => {
  await hideLimit();
  const app = appOf();
  app.task('work', { job: true }, (value: string) => value.length);
  // A record keeps the random part, which cannot be compressed. That is less than half of the message.
  const text = randomBytes(5000).toString('hex');
  const sender = appOf();
  await Promise.all(range(500).map(() => sender.sendTask('work', { args: [text] })));
  await fillTo(2);
  await testWorker(app, { concurrency: 100 }).start();
  await expectSuccesses(500);
  expect(await size('ZCARD', 'celeriac:jobs:status:completed')).toBe(500);
  expect(lines.filter((line) => line.includes('is delayed')).length).toBeLessThan(3);
});

test('a queue with fair scheduling drains', async () => {
  const app = appOf({ celeriac_queue_limits: { celery: { fairBy: 'tenant' } } });
  const task = app.task('work', (tenant: number) => tenant);
  await Promise.all(range(COUNT).map((n) => task.delay(n % 7)));
  await fillTo(2);
  await start(app);
  await expectSuccesses(COUNT);
});

test('ordered tasks keep their order, and a retry is fetched from behind the backlog', async () => {
  const app = appOf();
  let queuedAtRetry = 0;
  const task = app.task('work', ORDERED, async (n: number) => {
    const context = currentTask();
    if (n === 3 && context.request.retries === 0) throw context.retry({ countdown: 0.01 });
    if (n === 3) queuedAtRetry = await size('LLEN', 'celery');
    record(n);
  });
  await Promise.all(range(700).map((n) => task.delay(n)));
  await fillTo(2);
  await start(app);
  await expectSuccesses(700);
  expect(ran).toEqual(range(700));
  expect(queuedAtRetry).toBeGreaterThan(0);
});

test('the sends of a task wait for memory, and hold up neither other results nor a cold shutdown', async () => {
  await hideLimit();
  const app = appOf({ task_acks_late: true });
  const task = app.task('work', record);
  const flood = app.task('flood', async () => {
    for (;;) await app.sendTask('other', { args: ['x'.repeat(50_000)], queue: 'elsewhere' });
  });
  await flood.delay();
  await Promise.all(range(COUNT).map((n) => task.delay(n)));
  await fillTo(2);
  const worker = await start(app);
  await logged('more than their messages free');
  await until('only the sender is left', async () => ran.length === COUNT && (await size('HLEN', keys.unacked)) === 1);
  expect(await size('LLEN', 'elsewhere')).toBeLessThan(30);
  await worker.stop('cold');
  expect(await size('LLEN', 'celery')).toBe(1);
});

test('a separate result server is never written past its limit, and no result is lost', async () => {
  const other = await startServer();
  const results = testPort(other.url);
  const app = appOf({ result_backend: other.url });
  const task = app.task('work', { acksLate: true }, record);
  await Promise.all(range(50).map((n) => task.delay(n)));
  await results.command('CONFIG', 'SET', 'maxmemory', 1);
  await start(app);
  await logged('it is not the broker');
  await until('all have run', () => ran.length === 50);
  expect([await results.command('DBSIZE'), await size('HLEN', keys.unacked)]).toEqual([0, 50]);
  await results.command('CONFIG', 'SET', 'maxmemory', 0);
  await expectSuccesses(50, results);
});

test('limited tasks start while the rest of their backlog moves into the wait list', async () => {
  const app = appOf({ task_ignore_result: true });
  const task = app.task('work', { limits: { concurrency: 5 } }, async () => record(await size('LLEN', 'celery')));
  await Promise.all(range(8000).map(() => task.delay()));
  await start(app);
  await until('the backlog has moved', () => ran.includes(0));
  expect(ran.indexOf(0)).toBeGreaterThan(20);
});

test.each(['prefork', 'threads'])(
  "a handler's sends wait for memory in pool %s, and its task succeeds",
  async (pool) => {
    const result = await appOf().sendTask('flood', { args: [40] });
    await fillTo(2);
    const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'flood.mjs');
    const worker = await startWorker({ broker: url }, { app, args: ['-P', pool, '-c', '1'] });
    await until('the sends wait', () => worker.output().includes('more than their messages free'));
    await redis.command('CONFIG', 'SET', 'maxmemory', 0);
    expect(await result.get({ timeout: 60 })).toBe('sent');
    expect(await size('LLEN', 'elsewhere')).toBe(40);
  },
);
