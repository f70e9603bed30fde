/** A debounced call can be replaced wherever it waits, and never by an older call. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Celeriac, type AsyncResult, type SendOptions } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import type { Worker } from '../../../../src/app/worker.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { Proxy, type Instant } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let worker: Worker;
let ran: string[];
let release: PromiseWithResolvers<undefined>;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  [ran, release] = [[], Promise.withResolvers()];
  const app = new Celeriac('test', { brokerUrl: url, resultBackend: url });
  app.configure({ logger: keepingLogger() });
  const run = async (name: string, _key: string): Promise<string> => {
    ran.push(name);
    if (name.startsWith('blocks')) await release.promise;
    return name;
  };
  app.task('plain', run);
  app.task('late', { acksLate: true }, run);
  app.task('limited', { limits: { concurrency: 1 } }, run);
  app.task('ordered', { limits: { concurrency: 1, keepOrder: true } }, run);
  app.task('unique', { params: ['name', 'key'], unique: { by: 'key' } }, run);
  app.task('join', { params: ['name', 'key'], unique: { by: 'key', onDuplicate: 'join' } }, run);
  app.task('after', { params: ['name', 'key'], unique: { by: 'key', onDuplicate: 'after' } }, run);
  app.task('rated', { rateLimit: '1/h' }, run);
  worker = testWorker(app, { nodename: 'w@h' });
  await worker.start();
});
afterEach(() => {
  release.resolve(undefined);
});

function call(task: string, name: string, more: SendOptions = {}, sender = client): Promise<AsyncResult> {
  return sender.sendTask(task, { args: [name, 'key'], debounce: { key: 'k', wait: 0.001 }, ...more });
}
const FOR_AN_HOUR = { debounce: { key: 'k', wait: 3600 } };

async function block(task: string, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await client.sendTask(task, { args: ['blocks', 'key'] });
  await until('the blocking tasks to run', () => ran.length === count);
}
/** Waits until the worker has received the latest call, and left it in a wait list or kept it. */
const isAt = (result: AsyncResult, place: string): Promise<unknown> =>
  until(`it to be ${place}`, async () => {
    if (place === 'limited') return (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 1;
    const entries = (await redis.command('HVALS', 'unacked')) as string[];
    return entries.join().includes(result.id) && (await redis.command('EXISTS', 'celeriac:parked:celery')) === 0;
  });
const debouncedRuns = (): string[] => ran.filter((name) => name !== 'blocks');

const waitsForKey = (task: string, { id }: AsyncResult): Promise<unknown> =>
  until('it to wait for the key', () => redis.command('HEXISTS', `celeriac:waiting-unique:${task}:key`, id));

test.each(['unique', 'join', 'after'])(
  'the last debounced call of the %s task runs after the run during which it fell due',
  async (task) => {
    const running = await call(task, 'blocks');
    await until('the first call to run', () => ran.length === 1);
    const second = await call(task, 'second');
    await waitsForKey(task, second);
    const third = await call(task, 'third');
    expect([third.id, ran]).toEqual([second.id, ['blocks']]);
    release.resolve(undefined);
    expect([await running.get({ timeout: 60 }), await third.get({ timeout: 60 })]).toEqual(['blocks', 'third']);
    expect(ran).toEqual(['blocks', 'third']);
  },
);

test.each([
  ['unique', 'REVOKED'],
  ['join', 'SUCCESS'],
])('a plain call of the %s task stays a duplicate while a debounced call waits for the key', async (task, state) => {
  await block(task, 1);
  const debounced = await call(task, 'debounced');
  await waitsForKey(task, debounced);
  const plain = await client.sendTask(task, { args: ['plain', 'key'] });
  await (task === 'join' ? waitsForKey(task, plain) : plain.get({ timeout: 60, propagate: false }));
  release.resolve(undefined);
  expect(await debounced.get({ timeout: 60 })).toBe('debounced');
  await plain.get({ timeout: 60, propagate: false });
  expect([await plain.state(), ran]).toEqual([state, ['blocks', 'debounced']]);
});

test.each(['unique', 'join'])(
  'a debounced call of the %s task is no duplicate of a run that ended during its wait',
  async (task) => {
    await block(task, 1);
    const debounced = await call(task, 'debounced', { queue: 'other' });
    release.resolve(undefined);
    await until('the key to be free', async () => (await redis.command('EXISTS', 'celeriac:uniques')) === 0);
    await client.control.addConsumer('other');
    expect(await debounced.get({ timeout: 60 })).toBe('debounced');
  },
);

test.each([
  ['limited', 'limited', 'limited', 1],
  ['ordered', 'limited', 'ordered', 1],
  ['plain', 'reserved', 'plain', 2],
  ['late', 'reserved', 'plain', 2],
  ['unique', 'reserved', 'plain', 2],
])('a debounced call of the %s task can be replaced while it is %s', async (task, place, blocker, count) => {
  await block(blocker, count);
  const calls: AsyncResult[] = [];
  for (const name of ['first', 'second', 'third']) {
    const result = await call(task, name);
    calls.push(result);
    await isAt(result, place);
  }
  release.resolve(undefined);
  expect(await Promise.all(calls.map((each) => each.get({ timeout: 60 })))).toEqual(['third', 'third', 'third']);
  await until('no message to be left', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  expect(debouncedRuns()).toEqual(['third']);
});

test('a replaced call stops waiting for its rate limit', async () => {
  await block('rated', 1);
  const first = await call('rated', 'first');
  await isAt(first, 'reserved');
  expect((await call('rated', 'second', FOR_AN_HOUR)).id).toBe(first.id);
  await until('the worker to drop it', async () => {
    const reserved = await client.control.inspect({ limit: 1, timeout: 60 }).reserved();
    return !JSON.stringify(reserved).includes(first.id);
  });
  await client.control.rateLimit('rated', 0, { reply: true, limit: 1, timeout: 60 });
  await makeDue(redis);
  expect(await first.get({ timeout: 60 })).toBe('second');
});

test('a debounced call replaces a call in another queue, and a call that a queue pause has requeued', async () => {
  const first = await call('plain', 'first', { ...FOR_AN_HOUR, queue: 'else:where' });
  await block('plain', 2);
  await isAt(await call('plain', 'second'), 'reserved');
  await client.control.pauseQueue('celery', { timeout: 60 });
  expect(await redis.command('LLEN', 'celery')).toBe(1);
  await call('plain', 'third');
  expect([await redis.command('LLEN', 'celery'), await redis.command('HLEN', 'unacked')]).toEqual([0, 1]);
  release.resolve(undefined);
  await client.control.resumeQueue('celery', { timeout: 60 });
  expect(await first.get({ timeout: 60 })).toBe('third');
  expect(debouncedRuns()).toEqual(['third']);
});

test('a debounced acksLate call is not replaced once it is running', async () => {
  const first = await call('late', 'blocks');
  await until('it to run', () => ran.length === 1);
  const second = await call('late', 'second');
  release.resolve(undefined);
  expect([await first.get({ timeout: 60 }), await second.get({ timeout: 60 })]).toEqual(['blocks', 'second']);
});

test.each([
  ['a Python worker', (instance: string) => redis.command('DEL', `celeriac:held:${instance}`)],
  [
    'a worker of an earlier release',
    (instance: string) => redis.command('HDEL', `celeriac:member:${instance}`, 'debounce'),
  ],
])('a debounced call that %s holds is not replaced', async (_who, pretend) => {
  await block('plain', 2);
  const first = await call('plain', 'first');
  await isAt(first, 'reserved');
  await pretend(String(await redis.command('ZRANGE', 'celeriac:members', 0, 0)));
  expect((await call('plain', 'second', FOR_AN_HOUR)).id).not.toBe(first.id);
  expect(await redis.command('HLEN', 'unacked')).toBe(2);
});

test.each<[string, Instant, number]>([
  ['the reply to its lookup', 'reply', 6],
  ['its write', 'command', 9],
  ['the reply to its write', 'reply', 9],
])('a call that is resent after %s was lost does not replace a newer one', async (_what, instant, keyCount) => {
  const proxy = await Proxy.start(url);
  const slow = autoClose(new Celeriac('slow', { brokerUrl: proxy.url, resultBackend: url }));
  slow.configure({ logger: keepingLogger() });
  await call('plain', 'loads the scripts', FOR_AN_HOUR, slow);
  const holding = proxy.hold(
    instant,
    (command) => command[3]?.includes('debounce:') === true && command[2] === `${keyCount}`,
  );
  const old = call('plain', 'old', FOR_AN_HOUR, slow);
  const held = await holding;
  const heldAt = Date.now();
  await until('the call to be clearly older', () => Date.now() > heldAt + 500);
  const newer = await call('plain', 'new', FOR_AN_HOUR);
  held.cut();
  expect((await old).id).toBe(newer.id);
  await makeDue(redis);
  expect(await newer.get({ timeout: 60 })).toBe('new');
});

test('a call that has expired ends as revoked, and the next one is a new task', async () => {
  const expired = await call('plain', 'expired', { expires: new Date(0) });
  await expect(expired.get({ timeout: 60 })).rejects.toThrow('expired');
  expect((await call('plain', 'next', FOR_AN_HOUR)).id).not.toBe(expired.id);
});

test('the last of several concurrent debounced calls from one process runs', async () => {
  const calls = await Promise.all(Array.from({ length: 20 }, (_, i) => call('plain', `call ${i}`, FOR_AN_HOUR)));
  await makeDue(redis);
  expect(await Promise.all(calls.map((each) => each.get({ timeout: 60 })))).toEqual(calls.map(() => 'call 19'));
});
