/** A handler that throws a promise, as `throw task.replace(...)` does if its `await` is missing. */
/* oxlint-disable typescript/only-throw-error -- that mistake is the subject */
import { expect, test } from '@jest/globals';
import { chain } from '../../../src/index.ts';
import { useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

test.each([
  ['task', false],
  ['job', true],
])('a %s that throws its replacement without await is acknowledged, and its chain runs once', async (_, job) => {
  const { app } = openShop(server.freshDb());
  const runs: string[] = [];
  const charge = app.task('charge', () => void runs.push('charge'));
  const mail = app.task('mail', () => void runs.push('mail'));
  const order = app.task('order', { bind: true, acksLate: true, job }, async (task) => {
    runs.push('order');
    throw task.replace(charge.s());
  });
  const worker = testWorker(app);
  await worker.start();
  const errback = app.signature('errback').set({ queue: 'unserved' });
  await resultOf(chain(order.s(), mail.si()).onError(errback).applyAsync());
  await until('no message is held', async () => (await app.broker.command('HLEN', 'unacked')) === 0);
  await worker.stop();
  expect(runs).toEqual(['order', 'charge', 'mail']);
  expect(await app.broker.command('EXISTS', 'celery', 'unacked', 'unserved')).toBe(0);
});

test('a task that throws a promise which never settles fails at once', async () => {
  const { app, start } = openShop(server.freshDb());
  const stalled = app.task('stalled', async () => {
    throw new Promise(() => undefined);
  });
  await start();
  const result = await stalled.delay();
  await until('the task has ended', () => result.ready());
  expect(await result.state()).toBe('FAILURE');
});
