/**
 * An idle worker receives a message through a blocking pop, and processes it while its claim is still in flight. The
 * usual guarantees apply: the checks before a start run, an early ack keeps its meaning, and no running task is
 * requeued.
 */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { CLAIM } from '../../../src/broker/holding/scripts.ts';
import { Celeriac } from '../../../src/app/app.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let redis: RedisPort;
let proxy: Proxy;
let app: Celeriac;
let runs: string[];
let begun: PromiseWithResolvers<void>;
let end: PromiseWithResolvers<void>;

beforeEach(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  await redis.command('SCRIPT', 'LOAD', CLAIM.lua);
  proxy = await Proxy.start(url);
  runs = [];
  begun = Promise.withResolvers();
  end = Promise.withResolvers();
  app = autoClose(new Celeriac('landed', { brokerUrl: proxy.url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
  app.task('tasks.add', { bind: true }, (task, x = 0, y = 0) => {
    runs.push(task.request.id);
    return x + y;
  });
  app.task('tasks.late', { bind: true, acksLate: true }, async (task) => {
    runs.push(task.request.id);
    begun.resolve();
    await end.promise;
  });
  autoClose(await startTestWorker(app, {}));
  await idle();
});
afterEach(() => {
  end.resolve();
});

/** Waits until the worker blocks on all four priority lists of the queue. */
async function idle(): Promise<void> {
  await until('idle', async () => {
    const clients = String(await redis.command('CLIENT', 'LIST')).split('\n');
    return clients.filter((line) => line.includes('cmd=blmove') && /flags=\w*b/.test(line)).length === 4;
  });
}

async function nothingHeld(): Promise<void> {
  await until('nothing held', async () => (await redis.command('HLEN', 'unacked')) === 0);
  expect(await redis.command('KEYS', 'celeriac:inbox:*')).toEqual([]);
}

test('an acksLate task starts before Redis confirms that the worker owns its message, and is not requeued if the connection drops', async () => {
  const claim = proxy.hold('command', calls(CLAIM));
  const result = await app.sendTask('tasks.late');
  await begun.promise;
  (await claim).cut();
  await until('held', async () => (await redis.command('HLEN', 'unacked')) === 1);
  await idle();
  expect(await redis.command('LLEN', 'celery')).toBe(0);
  end.resolve();
  await result.get({ timeout: 60 });
  await nothingHeld();
  expect(runs).toEqual([result.id]);
});

test('an early-ack task starts only after Redis confirms that the worker owns its message', async () => {
  const claim = proxy.hold('reply', calls(CLAIM));
  const result = await app.sendTask('tasks.add');
  const answer = await claim;
  expect(await redis.command('KEYS', 'celeriac:inbox:*')).toEqual([]);
  expect(runs).toEqual([]);
  answer.pass();
  await result.get({ timeout: 60 });
  expect(runs).toEqual([result.id]);
});

test('an idle worker does not start a task that is revoked, expired or not yet due', async () => {
  const [revoked, expired] = [randomUUID(), randomUUID()];
  await app.control.revoke(revoked, { reply: true, limit: 1, timeout: 60 });
  await app.sendTask('tasks.add', { taskId: revoked });
  await until('revoked', async () => (await app.asyncResult(revoked).state()) === 'REVOKED');
  await idle();
  await app.sendTask('tasks.late', { taskId: expired, expires: new Date(Date.now() - 1000) });
  await until('expired', async () => (await app.asyncResult(expired).state()) === 'REVOKED');
  await idle();
  await app.sendTask('tasks.add', { countdown: 3600 });
  await until('parked', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
  expect(runs).toEqual([]);
});

test('messages that reach an idle worker at all priorities simultaneously each run once', async () => {
  const ids = ['a', 'b', 'c', 'd'];
  const lists = ['celery', ...['3', '6', '9'].map((step) => `celery\x06\x16${step}`)];
  const message = (id: string): string => envelope({ headers: { lang: 'py', task: 'tasks.add', id } });
  await redis.transaction(lists.map((list, i) => ['LPUSH', list, message(ids[i] as string)] as const));
  await until('all ran', () => runs.length >= ids.length);
  await nothingHeld();
  expect([...runs].sort()).toEqual(ids);
});

test('cancelConsumer lets a message that is already being fetched run, and stops further deliveries', async () => {
  const claim = proxy.hold('reply', calls(CLAIM));
  const result = await app.sendTask('tasks.late');
  const answer = await claim;
  const cancelled = app.control.cancelConsumer('celery', { reply: true, limit: 1, timeout: 60 });
  answer.pass();
  await cancelled;
  await app.sendTask('tasks.add');
  end.resolve();
  await result.get({ timeout: 60 });
  await nothingHeld();
  expect(await redis.command('LLEN', 'celery')).toBe(1);
  expect(runs).toEqual([result.id]);
});
