/** A handler that does not await `task.replace(...)`, throws its promise, or catches its Ignore. */
/* oxlint-disable typescript/only-throw-error -- that mistake is the subject */
import { expect, test } from '@jest/globals';
import { chain, type TaskContext } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';
import { useRedis } from '../../support/fixture.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();

type Handler = (task: TaskContext, signature: object) => unknown;

const FORMS: [string, Handler][] = [
  [
    'throws its replacement without await',
    async (task, signature) => {
      throw task.replace(signature);
    },
  ],
  ['drops the promise of its replacement', (task, signature) => void task.replace(signature)],
  ['catches the Ignore of its replacement', (task, signature) => task.replace(signature).catch(() => 'mine')],
  ['retries after its replacement', (task, signature) => task.replace(signature).catch(() => task.retry())],
  [
    'wraps the Ignore of its replacement',
    (task, signature) => task.replace(signature).catch((cause: unknown) => Promise.reject(new Error('no', { cause }))),
  ],
];
const CASES = FORMS.flatMap(([form, handler]) => ['task', 'job'].map((kind) => [kind, form, handler] as const));

test.each(CASES)('a %s that %s is acknowledged, and its chain runs once', async (kind, _, handler) => {
  const { app } = openShop(server.freshDb());
  const runs: string[] = [];
  const charge = app.task('charge', () => void runs.push('charge'));
  const mail = app.task('mail', () => void runs.push('mail'));
  const order = app.task('order', { bind: true, acksLate: true, job: kind === 'job' }, (task) => {
    runs.push('order');
    return handler(task, charge.s());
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

test.each(FORMS)("an eager task that %s has the replacement's result", async (_, handler) => {
  const { app } = openShop(server.freshDb());
  const charge = app.task('charge', () => 'charged');
  const order = app.task('order', { bind: true }, (task) => handler(task, charge.s()));
  expect(await (await order.apply()).get()).toBe('charged');
});

test('a refused replacement fails the task, unless the handler catches it', async () => {
  const { app } = openShop(server.freshDb());
  const runs = FORMS.slice(0, 3).map(async ([name, handler]) => {
    const { result, error } = await runTask(app.task(name, { bind: true }, (task) => handler(task, chain())));
    return result ?? (error as Error).message;
  });
  const refusal = expect.stringContaining('Cannot replace with an empty chain');
  expect(await Promise.all(runs)).toEqual([refusal, refusal, 'mine']);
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
