/** Dead letters can be inspected, and are requeued intact and exactly once, even if commands or replies are lost. */
import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { RELEASE_DEAD_LETTER } from '../../../src/broker/admin/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { addCrash, changeCrashes } from '../../../src/protocol/crashes.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, stopChannel, testChannel, testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, Proxy, type Instant } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const instants: Instant[] = ['command', 'reply'];
const server = useRedis();
let redis: RedisPort;
let proxy: Proxy;
let app: Celeriac;
let log: string[];

beforeAll(async () => {
  const url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  await redis.command('SCRIPT', 'LOAD', RELEASE_DEAD_LETTER.lua);
  log = [];
  app = autoClose(new Celeriac('dead', { broker_url: proxy.url }));
  app.configure({ logger: keepingLogger(log) });
});
afterEach(() => {
  proxy.disarm();
});

async function condemn(queue: string, message: string | Buffer, field = 'message'): Promise<string> {
  return (await redis.command(
    ...(['XADD', keys.quarantine, '*', 'queue', queue, 'reason', 'a test', field, message] as const),
  )) as string;
}

/** Returns a list's messages in the order of consumption. */
const listOf = async (list: string): Promise<Buffer[]> =>
  ((await redis.commandBuffers('LRANGE', list, 0, -1)) as Buffer[]).reverse();

test('dead letters are listed newest first, with their task name and id if those are readable', async () => {
  const old = await condemn('mails', Buffer.from([0xff, 0x00]));
  const id = await condemn('celery', envelope({ headers: { task: 'tasks.add', id: 'x' } }));
  const letters = await app.deadLetters.list();
  expect(letters.map((letter) => [letter.id, letter.queue, letter.taskName, letter.taskId])).toEqual([
    [id, 'celery', 'tasks.add', 'x'],
    [old, 'mails', null, null],
  ]);
  expect((await app.deadLetters.list({ limit: 1 })).map((letter) => letter.id)).toEqual([id]);
  for await (const letter of app.deadLetters.each()) {
    expect(letter.id).toBe(id);
    break;
  }
  expect((await app.deadLetters.list({ queue: 'mails' })).map((letter) => letter.id)).toEqual([old]);
  expect(await app.deadLetters.get(old)).toMatchObject({ reason: 'a test', message: Buffer.from([0xff, 0x00]) });
  expect(await app.deadLetters.get('1-1')).toBeNull();
});

test.each(instants)('a dead letter is requeued once and unchanged when a disconnect loses the %s', async (instant) => {
  const message = Buffer.concat([Buffer.from(envelope({}, { priority: 4 })), Buffer.from([0x20, 0xff])]);
  const ids = [await condemn('mails', message), await condemn('mails', envelope({}, { priority: 4 }))];
  const lost = proxy.lose(instant, calls(RELEASE_DEAD_LETTER));
  expect(await app.deadLetters.requeue(ids)).toEqual(ids);
  await lost;
  // The message is unreadable, so its priority is unknown.
  expect(await listOf('mails')).toEqual([message]);
  expect(await listOf(keys.list('mails', 3))).toHaveLength(1);
  expect(await redis.command('XLEN', keys.quarantine)).toBe(0);
  expect(await redis.command('KEYS', 'celeriac:answers:*')).toEqual([]);
  expect(await app.deadLetters.requeue(ids)).toEqual([]);
});

test('a requeued dead letter starts without the crashes that were recorded in it', async () => {
  const raw = envelope();
  await condemn(
    'celery',
    changeCrashes(raw, () => addCrash(null, 'w', 1)),
  );
  await app.deadLetters.requeue('all');
  expect((await listOf('celery')).map(String)).toEqual([raw]);
});

test('requeueing by queue keeps the order of its dead letters, and leaves those of other queues', async () => {
  const messages = Array.from({ length: 250 }, (_each, i) => `{"n": ${i}}`);
  for (const message of messages) await condemn('mails', message);
  const other = await condemn('other', '{}');
  expect(await app.deadLetters.requeue({ queue: 'mails' })).toHaveLength(250);
  expect((await listOf('mails')).map(String)).toEqual(messages);
  expect(await app.deadLetters.discard('all')).toEqual([other]);
  expect(await redis.command('XLEN', keys.quarantine)).toBe(0);
  expect(await listOf('other')).toEqual([]);
});

test('a dead letter from unacked is requeued by the current bindings, or kept and logged if it has no route', async () => {
  const raw = envelope();
  const entry = `[${raw}, "shop", "orders"]`;
  const id = await condemn('', entry, 'entry');
  const garbage = await condemn('', 'garbage');
  expect(await app.deadLetters.requeue('all')).toEqual([]);
  expect(log.filter((line) => line.includes('was not requeued'))).toEqual([
    expect.stringContaining('no queue is bound to exchange "shop" for the routing key "orders"'),
    expect.stringContaining('its source queue is unknown'),
  ]);
  await redis.command('SADD', keys.binding('shop'), ['orders', '', 'till'].join(keys.separator));
  expect(await app.deadLetters.requeue([id, garbage])).toEqual([id]);
  expect((await listOf('till')).map(String)).toEqual([raw]);
});

test("a dead letter is kept if its queue's key is not a list", async () => {
  const id = await condemn('taken', envelope());
  await redis.command('SET', 'taken', 'x');
  await expect(app.deadLetters.requeue([id])).rejects.toThrow('WRONGTYPE');
  expect(await redis.command('XLEN', keys.quarantine)).toBe(1);
});

test('requeue("all") requeues each dead letter once, even if a worker immediately rejects it again', async () => {
  const worker = testChannel(proxy.url, {
    deliver: (deliveries) => deliveries.forEach((delivery) => void delivery.deadLetter('again')),
    demand: () => ({ free: 10, room: 0, ahead: 0 }),
  });
  await worker.channel.start();
  onCleanup(() => stopChannel(worker.channel));
  for (let i = 0; i < 20; i += 1) await condemn('celery', envelope());
  expect(await app.deadLetters.requeue('all')).toHaveLength(20);
  await until('all are back', async () => (await redis.command('XLEN', keys.quarantine)) === 20);
  expect((await app.deadLetters.list()).map(({ reason }) => reason)).toEqual(Array(20).fill('again'));
});

test('trimmed dead letters are counted and logged, unless their task has run and failed', async () => {
  await redis.command('XADD', keys.quarantine, '*', 'message', envelope(), 'dead_letter_queue', 'failed');
  await condemn('celery', envelope());
  await condemn('celery', envelope());
  const kept = await condemn('celery', envelope());
  await redis.command('LPUSH', 'celery', 'not a message');
  const rig = testChannel(proxy.url, { quarantineMaxLength: 2 });
  await rig.channel.start();
  await until('the log says so', () => rig.log.some((line) => line.includes('Deleted 2 dead letter(s)')));
  await stopChannel(rig.channel);
  expect(await redis.command('HMGET', keys.quarantineTrimmed, 'total', 'logged')).toEqual(['2', '2']);
  expect((await app.deadLetters.list()).map(({ id }) => id)).toEqual([expect.any(String), kept]);
});
