/** A worker with 5 slots, of which the queue `bulk` may use 3. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { numbersByName } from '../../../src/cli/base/options.ts';
import { Celeriac, startWorker } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { CoreGates } from '../../../src/worker/gates/core-gates.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const numbers = (length: number): number[] => Array.from({ length }, (_, n) => n);
let redis: RedisPort;
let proxy: Proxy;

beforeEach(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
});

function setUp(taskOptions = {}, settings = {}) {
  const app = autoClose(new Celeriac('test', { brokerUrl: proxy.url, resultBackend: proxy.url, ...settings }));
  const lines: string[] = [];
  app.configure({ logger: keepingLogger(lines) });
  const release = Promise.withResolvers<undefined>();
  const seen = { started: [] as number[], running: 0, peak: 0 };
  const bulk = app.task('bulk', { queue: 'bulk', ...taskOptions }, async (n: number) => {
    seen.started.push(n);
    seen.peak = Math.max(seen.peak, (seen.running += 1));
    await release.promise;
    await redis.command('PING');
    seen.running -= 1;
  });
  const urgent = app.task('urgent', { queue: 'urgent' }, () => 'done');
  const queues = app.queues.select({ include: ['bulk', 'urgent'], nodename: 'test@h' });
  return {
    app,
    lines,
    seen,
    release: () => release.resolve(undefined),
    send: (some: number[], options = {}) => Promise.all(some.map((n) => bulk.applyAsync({ args: [n], ...options }))),
    runUrgent: async () => (await urgent.delay()).get(),
    start: () => testWorker(app, { concurrency: 5, queues, queueConcurrency: { bulk: 3 } }).start(),
  };
}

test.each([
  ['early acks', {}],
  ['late acks', { acksLate: true }],
  ['a higher limit', { limits: { concurrency: 4 } }],
])('an urgent task runs while the other bulk tasks stay in their list, with %s', async (_name, options) => {
  const { seen, send, start, runUrgent, release } = setUp(options);
  await start();
  await send(numbers(20));
  await until('three bulk tasks', () => seen.running === 3);

  expect(await runUrgent()).toBe('done');
  await until('the rest to be queued', async () => (await redis.command('LLEN', 'bulk')) === 17);
  release();
  await until('all bulk tasks', () => seen.started.length === 20);
  expect(seen).toMatchObject({ started: numbers(20), peak: 3 });
});

test('due ETA tasks count against the cap, and take turns with queued ones', async () => {
  const { seen, send, start, runUrgent, release } = setUp();
  await start();
  await send(numbers(60), { countdown: 3600 });
  await until('all to be parked', async () => (await redis.command('ZCARD', 'celeriac:parked:bulk')) === 60);
  const parked = (await redis.command('ZRANGE', 'celeriac:parked:bulk', 0, -1)) as string[];
  const dueNow = parked.flatMap((field) => [Math.floor(Date.now() / 1000), field]);
  await redis.transaction([
    ['ZADD', 'celeriac:parked:bulk', ...dueNow],
    ['ZADD', 'unacked_index', ...dueNow],
  ]);
  await until('three bulk tasks', () => seen.running === 3);
  await send([100]);

  expect(await runUrgent()).toBe('done');
  expect(await redis.command('ZCARD', 'celeriac:parked:bulk')).toBe(57);
  release();
  await until('all bulk tasks', () => seen.started.length === 61);
  expect(seen.peak).toBe(3);
  expect(seen.started.indexOf(100)).toBeLessThan(30);
});

test('the cap and the order hold if the reply to a fetch is lost', async () => {
  const { seen, send, start, runUrgent, release } = setUp();
  await send(numbers(20));
  await redis.command('SCRIPT', 'LOAD', TAKE.lua);
  await Promise.all([proxy.lose('reply', calls(TAKE)), start()]);

  expect(await runUrgent()).toBe('done');
  await until('the surplus to return', async () => (await redis.command('LLEN', 'bulk')) === 17);
  release();
  await until('all bulk tasks', () => seen.started.length === 20);
  expect(seen).toMatchObject({ started: numbers(20), peak: 3 });
});

test.each([
  [{ bluk: 3 }, {}, 'this worker consumes only bulk'],
  [{ bulk: 0 }, {}, 'must be a whole number from 1, not 0'],
  [3, {}, 'must be an object'],
  [{ bulk: 3 }, { celeriacQueueLimits: { bulk: { fairBy: 'n' } } }, 'fairBy must see all its messages'],
])('a worker refuses queueConcurrency %j with the settings %j', async (queueConcurrency, settings, message) => {
  const { app } = setUp({}, settings);
  await expect(startWorker(app, { queues: ['bulk'], queueConcurrency } as never)).rejects.toThrow(message);
});

test('a message on which a later gate throws gives its slot back', async () => {
  const { seen, send, start, release } = setUp();
  const gate = jest.spyOn(CoreGates.prototype, 'reportReceived').mockImplementationOnce(() => {
    throw new Error('broken');
  });
  await send(numbers(5));
  await start();
  await until('three bulk tasks', () => seen.running === 3);
  expect(seen.started).toEqual([1, 2, 3]);
  gate.mockRestore();
  release();
});

test('a worker warns about batches that the cap of their queue cannot fill', async () => {
  const { app, lines, start } = setUp();
  app.batch('many', { size: 4, wait: 1, queue: 'bulk' }, () => undefined);
  await start();
  expect(lines).toContainEqual(expect.stringContaining('batches of 4, but --queue-concurrency gives "bulk" only 3'));
});

test('--queue-concurrency takes a list, and can be repeated', () => {
  expect(numbersByName('a=1, b=2', { c: 3 })).toEqual({ a: 1, b: 2, c: 3 });
  expect(() => numbersByName('8')).toThrow('such as bulk=8');
});
