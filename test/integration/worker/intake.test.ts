/** Messages that a worker has fetched but does not simply run: it requeues them, fails them, or hits an error. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, signals } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { TaskCounters } from '../../../src/worker/metrics/task-counters.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../support/worker.ts';

const server = useRedis();
const keys = new BrokerKeys();

interface Message {
  readonly headers: { readonly id: string };
  readonly properties: { readonly delivery_info: Record<string, unknown> };
}

function setUp(url: string, settings: Settings = {}) {
  const lines: string[] = [];
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines), env: {} });
  const gate = Promise.withResolvers<string>();
  const open = (): void => gate.resolve('opened');
  return {
    app,
    lines,
    open,
    gated: app.task('gated', () => gate.promise),
    echo: app.task('echo', (value: number) => value),
    logged: (text: string) => until(text, () => lines.some((line) => line.includes(text))),
  };
}

/** Returns the queue's messages, oldest first. */
async function queued(redis: RedisPort, queue = 'celery'): Promise<Message[]> {
  const raws = (await redis.command('LRANGE', queue, 0, -1)) as string[];
  return raws.map((raw) => JSON.parse(raw) as Message).reverse();
}

/** Moves the only message of `from` to the default queue, marked as one that a crashed worker held. */
async function requeueAsSuspect(redis: RedisPort, from: string): Promise<void> {
  const message = JSON.parse((await redis.command('RPOP', from)) as string) as Message;
  message.properties.delivery_info['celeriac_crashes'] = { among: 1, suspects: 1, alone: [] };
  await redis.command('LPUSH', 'celery', JSON.stringify(message));
}

async function expectRequeued(redis: RedisPort, results: readonly { readonly id: string }[]): Promise<void> {
  await until('the tasks are back in the queue', async () => (await queued(redis)).length === results.length);
  const messages = await queued(redis);
  expect(messages.map(({ headers }) => headers.id)).toEqual(results.map(({ id }) => id));
  expect(messages.filter(({ properties }) => properties.delivery_info['redelivered'] === true)).toEqual([]);
}

test("pausing a queue requeues its prefetched tasks in order, and keeps another queue's", async () => {
  const url = server.freshDb();
  const { app, gated, echo, open } = setUp(url, { taskQueues: ['celery', 'other'], ...QUICK_DISCOVERY });
  const worker = testWorker(app, { concurrency: 1, prefetchMultiplier: 10 });
  onCleanup(open);
  await gated.delay();
  await worker.start();
  await until('the slot is taken', () => worker.state.active.size === 1);
  const paused = [await echo.delay(1), await echo.delay(2)];
  const other = await app.sendTask('echo', { args: [3], queue: 'other' });
  await until('all are prefetched', () => worker.state.reserved.length === 3);
  await app.control.pauseQueue('celery', { timeout: 60 });
  await expectRequeued(testPort(url), paused);
  expect(worker.state.reserved).toHaveLength(1);
  open();
  expect(await other.get({ timeout: 60 })).toBe(3);
});

test('while a suspect of a crash runs alone, the prefetched tasks return to the queue for other workers', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const { app, echo, open, logged } = setUp(url, { taskAcksLate: true });
  await app.sendTask('gated', { queue: 'crashed' });
  await requeueAsSuspect(redis, 'crashed');
  const waiting = [await echo.delay(1), await echo.delay(2)];
  // A worker that knows that it has no peers keeps its tasks.
  const worker = testWorker(app, { concurrency: 3, isIsolated: true });
  onCleanup(open);
  await worker.start();
  await logged(`${waiting[1]?.id}] received`);
  await expectRequeued(redis, waiting);
  open();
  expect(await Promise.all(waiting.map((result) => result.get({ timeout: 60 })))).toEqual([1, 2]);
});

test('a compressed suspect of a crash still runs if Redis refuses to record that it is being decoded', async () => {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const { app, logged } = setUp(proxy.url);
  await testWorker(app).start();
  proxy.fail((command) => command.includes('decoding'));
  const result = await app.sendTask('echo', { args: [7], queue: 'crashed', compression: 'gzip' });
  await requeueAsSuspect(testPort(url), 'crashed');
  expect(await result.get({ timeout: 60 })).toBe(7);
  await logged('WARNING Could not record which message is decoded');
});

test('an unregistered task in protocol 1 fails, and so does the callback of its chord', async () => {
  const url = server.freshDb();
  const { app } = setUp(url);
  const chord = { task: 'echo', args: [], kwargs: {}, options: { task_id: 'callback' } };
  // Celery versions before 4.0 call the group `taskset`.
  const body = { id: 'one', task: 'missing', args: [], kwargs: {}, taskset: 'header', chord };
  const envelope = {
    body: Buffer.from(JSON.stringify(body)).toString('base64'),
    'content-encoding': 'utf-8',
    'content-type': 'application/json',
    headers: {},
    properties: { delivery_tag: 'tag', body_encoding: 'base64', delivery_info: {} },
  };
  const redis = testPort(url);
  await redis.command('SET', 'celery-taskset-meta-header.s', 1);
  await redis.command('LPUSH', 'celery', JSON.stringify(envelope));
  await testWorker(app, { isIsolated: true }).start();
  await expect(app.asyncResult('callback').get({ timeout: 60 })).rejects.toThrow(
    /Dependency one raised NotRegistered/u,
  );
  expect(await app.asyncResult('one').state()).toBe('FAILURE');
});

test('an unregistered task waits while task discovery fails, and the log reports the outage and its end', async () => {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const { app, logged } = setUp(proxy.url, { celeriacNeighbourMemory: 1 });
  await testWorker(app, { withoutGrace: true }).start();
  proxy.fail((command) => command.includes(keys.tasks('celery')));
  const result = await app.sendTask('missing');
  await logged('Cannot find out which workers run the tasks that are not registered here');
  expect(await result.state()).toBe('PENDING');
  proxy.fail(null);
  await logged('Task discovery works again after');
  await until('the task has failed', async () => (await result.state()) === 'FAILURE');
});

test('a running worker without limits runs the tasks that an earlier worker left waiting for a limit', async () => {
  const url = server.freshDb();
  const { app } = setUp(url, { celeriacRecoveryInterval: 0.2, taskQueues: ['celery', 'other'] });
  app.task('limited', (value: number) => value);
  await testWorker(app).start();
  await app.control.cancelConsumer('celery', { reply: true, limit: 1, timeout: 60 });

  const earlier = setUp(url).app;
  const limited = earlier.task('limited', { limits: { rate: '1/h' } }, (value: number) => value);
  const earlierWorker = testWorker(earlier, { nodename: 'earlier@h' });
  await earlierWorker.start();
  await (await limited.delay(1)).get({ timeout: 60 });
  const { id } = await limited.delay(2);
  const redis = testPort(url);
  await until('the second call waits', async () => (await redis.command('ZCARD', keys.waiting('celery'))) === 1);
  await earlierWorker.stop();
  expect([await queued(redis), await app.asyncResult(id).state()]).toEqual([[], 'PENDING']);

  await app.control.addConsumer('celery', { reply: true, limit: 1, timeout: 60 });
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(2);
});

test('an internal error is logged, sends taskInternalError, and frees the slot for the next task', async () => {
  const { app, echo, logged } = setUp(server.freshDb());
  const [first, second] = [await echo.delay(1), await echo.delay(2)];
  const observer = new TaskCounters();
  observer.started = ({ id }) => {
    if (id === first.id) throw new Error('a defect');
  };
  const sent: unknown[] = [];
  const receiver = (payload: unknown): void => void sent.push(payload);
  signals.taskInternalError.connect(receiver);
  onCleanup(() => signals.taskInternalError.disconnect(receiver));
  await testWorker(app, { concurrency: 1, observer }).start();
  expect(await second.get({ timeout: 60 })).toBe(2);
  await logged(`CRITICAL Task echo[${first.id}] INTERNAL ERROR`);
  expect(sent).toMatchObject([{ taskId: first.id, exception: { message: 'a defect' } }]);
});

test('a task that exceeds its time limit counts in the duration metric with the time for which it ran', async () => {
  const { app, gated, open } = setUp(server.freshDb(), { taskTimeLimit: 0.1 });
  const observer = new TaskCounters();
  await testWorker(app, { observer }).start();
  onCleanup(open);
  const sentAt = Date.now();
  await gated.delay();
  await until('the task has failed', () => observer.tasks.get('gated')?.ended.get('FAILURE') === 1);
  const duration = observer.tasks.get('gated')?.duration;
  expect(duration?.count).toBe(1);
  expect(duration?.sum).toBeGreaterThan(0.05);
  expect(duration?.sum).toBeLessThanOrEqual((Date.now() + 1 - sentAt) / 1000);
});
