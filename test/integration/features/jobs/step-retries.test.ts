/** A step's short retry keeps its handler. */
import { beforeEach, expect, test } from '@jest/globals';
import type { TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop, resultOf } from '../../../support/shop.ts';
import { stopClock } from '../../../support/stop-clock.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
let url: string;
let shop: ReturnType<typeof openShop>;
let seen: string[];

beforeEach(() => {
  shop = openShop((url = server.freshDb()));
  seen = [];
});

/** Longer than the idle time before a suspension. */
const SHORT = { maxRetries: null, defaultRetryDelay: 0.3 };
const LONGEST = { maxRetries: null, defaultRetryDelay: 30 };

function refuse(): never {
  seen.push('503');
  throw new Error('503');
}

const failOnce = (): string => (seen.includes('503') ? 'ok' : refuse());
const poll = (task: TaskContext, options = LONGEST) =>
  task.step('api', refuse, options).finally(() => seen.push('finally'));
const suspensions = (): number => shop.lines.filter((line) => line.includes('waits in step')).length;

test.each([1, 4])('a limiter around the step serves the later jobs, with %i slots', async (concurrency) => {
  let last: Promise<unknown> = Promise.resolve();
  const job = shop.app.job('ask', (task) => (last = last.then(() => task.step('api', failOnce, SHORT))));
  await testWorker(shop.app, { concurrency }).start();
  const results = await Promise.all(Array.from({ length: 6 }, () => resultOf(job.delay())));
  expect([results, suspensions()]).toEqual([Array(6).fill('ok'), 0]);
});

test.each([
  ['pauseJob', 'paused'],
  ['cancelJob', 'cancelled'],
] as const)('%s is thrown during the delay', async (action, status) => {
  const job = shop.app.job('poll', (task) => poll(task));
  await shop.start();
  const { id } = await job.delay();
  await until('the step has failed', () => seen.length > 0);
  await shop.jobs[action](id);
  await until('the handler has ended', () => seen.length > 1);
  await shop.reaches(id, status);
  expect(seen).toEqual(['503', 'finally']);
});

test('a hand-over is thrown during the delay, and frees a limiter for the other items', async () => {
  const { app } = openShop(url);
  let last: Promise<unknown> = Promise.resolve();
  app.job('poll', { handOver: true }, (task) => {
    const ask = (row: number) => (last = last.catch(String).then(() => task.step(`api ${row}`, refuse, LONGEST)));
    return task.each('rows', [1, 2], ask, { concurrency: 2 }).finally(() => seen.push('finally'));
  });
  const worker = testWorker(app);
  await worker.start();
  await shop.app.sendTask('poll');
  await until('the step has failed', () => seen.length > 0);
  await worker.stop();
  expect([seen, await shop.app.broker.command('LLEN', 'celery')]).toEqual([['503', 'finally'], 1]);
});

test('endless retries do not hold up a warm shutdown', async () => {
  const job = shop.app.job('poll', (task) => poll(task, SHORT));
  const worker = testWorker(shop.app);
  await worker.start();
  await job.delay();
  await until('the step has failed twice', () => seen.length > 1);
  await worker.stop();
  expect(suspensions()).toBe(1);
});

test('endless retries do not hold up the error of another item', async () => {
  const job = shop.app.job('rows', (task) => {
    const fail = () => until('the step has failed', () => seen.length > 0).then(() => Promise.reject(new Error('bad')));
    return task.each('rows', [1, 2], (row) => (row === 1 ? poll(task, SHORT) : fail()), { concurrency: 2 });
  });
  await shop.start();
  await expect(resultOf(job.delay())).rejects.toThrow('bad');
});

test.each([
  ['is longer than 30 seconds', {}, 31],
  ['comes close to the time limit', { timeLimit: 40 }, 25],
  ['comes close to the soft time limit', { softTimeLimit: 40 }, 25],
  ['follows an early acknowledgment', { acksLate: false }, 25],
])('a delay that %s suspends the run', async (_, options, defaultRetryDelay) => {
  const job = shop.app.job('poll', options, (task) => poll(task, { ...LONGEST, defaultRetryDelay }));
  await shop.start();
  // The worker judges what is left of a delay once the failure is stored.
  stopClock();
  await job.delay();
  await until('the run is suspended', () => suspensions() === 1);
  expect(seen).toEqual(['503']);
});

test('the delays in a single slot count together', async () => {
  const job = shop.app.job('poll', async (task) => {
    await task.step('first', failOnce, SHORT);
    await poll(task);
  });
  await testWorker(shop.app, { concurrency: 1 }).start();
  // Slow writes would shorten the two delays until they fit together.
  const clock = stopClock();
  await job.delay();
  await until('the first delay', () => shop.lines.some((line) => line.includes('gets retry 1')));
  clock.mockReturnValue(Date.now() + 1000);
  await until('the run is suspended', () => suspensions() === 1);
  expect(seen).toEqual(['503', '503']);
});

test.each([
  ['the worker', { concurrency: 4 }],
  ['a queue', { concurrency: 20, queueConcurrency: { celery: 4 } }],
])('delays take only half of the slots of %s', async (_, options) => {
  const job = shop.app.job('poll', (task) => poll(task));
  const worker = testWorker(shop.app, options);
  await worker.start();
  await Promise.all(Array.from({ length: 6 }, () => job.delay()));
  await until('four runs are suspended', () => suspensions() === 4 && worker.state.active.size === 2);
  await worker.stop('cold');
  expect(suspensions()).toBe(4);
});
