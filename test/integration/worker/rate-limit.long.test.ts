/** Celery's `rate_limit`: all but a few of the tasks that wait for it stay in their list. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { REQUEUE } from '../../../src/broker/holding/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import type { Worker } from '../../../src/app/worker.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let worker: Worker;
let ran: unknown[];
let lines: string[];

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url }));
  ran = [];
  lines = [];
  worker = newWorker();
});
afterEach(async () => {
  await worker.stop('cold');
});

function newWorker(): Worker {
  const app = new Celeriac('test', { brokerUrl: proxy.url, resultBackend: url });
  app.configure({ logger: keepingLogger(lines) });
  app.task('tasks.slow', { rateLimit: '1/h' }, (n: number) => void ran.push(n));
  app.task('tasks.other', { rateLimit: '1/h' }, (n: unknown) => void ran.push(n));
  app.task('tasks.free', () => void ran.push('free'));
  return testWorker(app);
}

const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const queued = async (): Promise<number> => (await redis.command('LLEN', 'celery')) as number;
const untilQueued = (count: number): Promise<unknown> =>
  until(`${count} to wait in the list`, async () => worker.rateLimits.size >= 4 && (await queued()) === count);

async function send(count: number, options: { countdown?: number } = {}): Promise<void> {
  await Promise.all(range(count).map((i) => client.sendTask('tasks.slow', { args: [i], ...options })));
}

test('450 rate-limited tasks do not block other tasks, and later run in order', async () => {
  await send(450);
  await worker.start();
  await client.sendTask('tasks.free');
  await until('the task behind them to run', () => ran.includes('free'));
  await untilQueued(445);
  expect(await redis.command('HLEN', 'unacked')).toBe(4);
  worker.rateLimits.set('tasks.slow', '400/s');
  await until('all to have run', () => ran.length === 451);
  expect(ran.filter((each) => each !== 'free')).toEqual(range(450));
  expect(lines.filter((line) => line.endsWith('] received'))).toHaveLength(451);
});

test('tasks with a second rate limit are fetched from behind those of the first, in priority order', async () => {
  await send(300);
  for (const i of range(12)) await client.sendTask('tasks.other', { args: [`other ${i}`] });
  await worker.start();
  await untilQueued(302);
  await until('both to be throttled', () => worker.rateLimits.size === 8);
  await client.sendTask('tasks.other', { args: ['low'], priority: 9 });
  await client.sendTask('tasks.other', { args: ['other 12'] });
  worker.rateLimits.set('tasks.other', '5/s');
  await until('the second task to be done', () => ran.length === 15);
  expect(ran).toEqual([0, ...range(13).map((i) => `other ${i}`), 'low']);
  expect(await queued()).toBe(295);
});

test('delayed rate-limited tasks return to the queue when due, and run when the limit is lifted', async () => {
  await worker.start();
  await send(30, { countdown: 0.5 });
  await untilQueued(25);
  worker.rateLimits.set('tasks.slow', null);
  await until('all to have run', () => ran.length === 30);
  expect(new Set(ran).size).toBe(30);
});

test('a worker that stops while it requeues rate-limited messages loses none of them', async () => {
  await send(30);
  const returning = proxy.hold('command', calls(REQUEUE));
  await worker.start();
  const call = await returning;
  const stopped = worker.stop();
  call.pass();
  await stopped;
  expect([ran.length + (await queued()), await redis.command('HLEN', 'unacked')]).toEqual([30, 0]);
  expect(withoutStalls(lines).filter((line) => /^(?:WARNING|ERROR|CRITICAL)/u.test(line))).toEqual([]);
});
