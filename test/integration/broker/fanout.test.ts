/**
 * Broadcasts on a real Redis: each worker gets a copy and none is held. Also covers broadcasts that cannot run at once.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { FanoutChannels } from '../../../src/broker/base/fanout.ts';
import type { QueueDeclaration } from '../../../src/broker/routing/queue.ts';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let channels: FanoutChannels;

const fanout = (name: string, more: Partial<QueueDeclaration> = {}): QueueDeclaration => ({
  name,
  exchange: 'news',
  exchangeType: 'fanout',
  routingKey: 'celery',
  ...more,
});
const CELERY: QueueDeclaration = { name: 'celery', exchange: 'celery', exchangeType: 'direct', routingKey: 'celery' };

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
  channels = new FanoutChannels({ database: parseRedisTarget(url).db });
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
});

async function start(
  queues: readonly QueueDeclaration[],
  overrides: Parameters<typeof testChannel>[1] = {},
): Promise<TestChannel> {
  const opening = testChannel(url, { queues, ...overrides });
  onCleanup(() => stopChannel(opening.channel).catch(() => undefined));
  await opening.channel.start();
  return opening;
}

function publish(text: string, key = 'celery', exchange = 'news'): Promise<unknown> {
  return redis.command('PUBLISH', channels.channel(exchange, key), text);
}

async function stored(): Promise<string[]> {
  const all = (await redis.command('KEYS', '*')) as string[];
  return all.filter((key) => !/^(celeriac:|_kombu\.|unacked_mutex$)/.test(key));
}

describe('a broadcast', () => {
  test('every subscribed worker receives the same bytes once, and nothing is stored in Redis', async () => {
    const first = await start([CELERY, fanout('one')]);
    const second = await start([fanout('two')]);
    const raw = envelope({}, { delivery_tag: 'same' });
    expect(await publish(raw)).toBe(2);
    await until('both', () => first.deliveries.length === 1 && second.deliveries.length === 1);
    expect([first.deliveries[0]?.raw, second.deliveries[0]?.raw]).toEqual([raw, raw]);
    expect([first.deliveries[0]?.queue, second.deliveries[0]?.queue]).toEqual(['one', 'two']);
    expect(await stored()).toEqual([]);
    expect(await first.deliveries[0]?.ack()).toBe(true);
    expect(() => first.deliveries[0]?.ack()).toThrow('already acknowledged');
  });

  test('a worker receives both broadcasts and queued messages', async () => {
    const { deliveries } = await start([CELERY, fanout('one')]);
    await redis.command('LPUSH', 'celery', envelope());
    await publish(envelope());
    await until('both', () => deliveries.length === 2);
    expect(deliveries.map(({ queue }) => queue).sort()).toEqual(['celery', 'one']);
    // A blocking pop delivers a message before it is held.
    for (const delivery of deliveries) await delivery.whenHeld();
    expect(await redis.command('HLEN', 'unacked')).toBe(1);
  });

  test('a queue receives only broadcasts that match its binding key, with # as a wildcard', async () => {
    const { deliveries } = await start([fanout('one', { routingKey: 'a.#' }), fanout('two', { routingKey: 'b' })]);
    for (const key of ['a.1', 'b', 'a', 'c']) await publish(envelope(), key);
    await until('two of four', () => deliveries.length >= 2);
    expect(deliveries.map(({ queue }) => queue)).toEqual(['one', 'two']);
  });

  test('a queue with several bindings receives broadcasts from each bound exchange', async () => {
    const { deliveries } = await start([
      fanout('one', { bindings: [fanout('', { exchange: 'e1' }), fanout('', { exchange: 'e2' })] }),
    ]);
    for (const exchange of ['e1', 'news', 'e2']) await publish(envelope(), 'celery', exchange);
    await until('two', () => deliveries.length >= 2);
    expect(deliveries).toHaveLength(2);
    expect(await redis.command('SMEMBERS', '_kombu.binding.e2')).toEqual(['celery\x06\x16\x06\x16one']);
    expect(await redis.command('EXISTS', '_kombu.binding.news')).toBe(0);
  });

  test('a worker receives broadcasts again after it reconnects', async () => {
    const { deliveries } = await start([fanout('one')]);
    await redis.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
    await until('listening again', async () => (await publish(envelope())) === 1);
    await until('it came', () => deliveries.length === 1);
  });
});

describe('a broadcast that cannot run immediately', () => {
  test('a broadcast with an ETA waits in memory, and is delivered when due', async () => {
    const { deliveries } = await start([fanout('one')]);
    await publish(envelope());
    await until('it came', () => deliveries.length === 1);
    const eta = Date.now() / 1000 + 0.3;
    expect(await deliveries[0]?.park(eta)).toBe(true);
    await until('it came again', () => deliveries.length === 2);
    expect(Date.now() / 1000).toBeGreaterThan(eta - 0.02);
    expect(deliveries[1]?.raw).toBe(deliveries[0]?.raw);
    expect(await stored()).toEqual([]);
  });

  test('a requeued broadcast returns to the same worker, marked as redelivered', async () => {
    const { deliveries } = await start([fanout('one')]);
    await publish(envelope());
    await until('it came', () => deliveries.length === 1);
    expect(await deliveries[0]?.requeue()).toBe(true);
    await until('it came again', () => deliveries.length === 2);
    expect(deliveries[1]?.raw).toContain('"redelivered": true');
    expect(await stored()).toEqual([]);
  });

  test('a stopping worker drops unfinished broadcasts with a warning', async () => {
    const { channel, deliveries, log } = await start([fanout('one')]);
    await publish(envelope());
    await publish(envelope());
    await until('they came', () => deliveries.length === 2);
    await deliveries[0]?.park(Date.now() / 1000 + 3600);
    await channel.stopTaking();
    expect(await channel.requeue(deliveries.slice(1))).toBe(0);
    expect(log.filter((line) => line.includes('had not finished'))).toEqual([
      'WARNING Dropped 1 broadcast(s) that had not finished: broadcasts are not stored for redelivery',
      'WARNING Dropped 1 broadcast(s) that had not finished: broadcasts are not stored for redelivery',
    ]);
    expect(deliveries[1]?.isSettled).toBe(true);
  });

  test('a malformed or oversized broadcast is stored unchanged as a dead letter', async () => {
    const { deliveries } = await start([fanout('one')], { maxMessageBytes: 2000 });
    await publish('no json');
    await until('it came', () => deliveries.length === 1);
    expect(await deliveries[0]?.deadLetter('rubbish')).toBe(true);
    await publish('x'.repeat(2001));
    await until('both', async () => (await redis.command('XLEN', 'celeriac:quarantine')) === 2);
    const entries = (await redis.command('XRANGE', 'celeriac:quarantine', '-', '+')) as [string, string[]][];
    expect(entries[0]?.[1]).toEqual(['queue', 'one', 'reason', 'rubbish', 'message', 'no json', 'instance', 'fanout']);
    expect(entries[1]?.[1]).toContain('x'.repeat(2001));
    expect(deliveries).toHaveLength(1);
  });
});

describe('the dead letter of a broadcast', () => {
  const fail = (delivery: Delivery): Promise<boolean> =>
    delivery.deadLetterFailed({ message: delivery.raw, queue: 'one', reason: 'boom', deadLetterQueue: 'failed' });

  test.each<[how: string, end: (delivery: Delivery) => Promise<boolean>, deadLetterQueue: string | null]>([
    ['its task failed', fail, 'failed'],
    ['its task failed after an early ack', async (delivery) => (await delivery.ack()) && fail(delivery), 'failed'],
    ['it was rejected', (delivery) => delivery.deadLetter('boom'), null],
  ])(
    'is delivered when it is requeued, if the broadcast was redelivered and %s',
    async (_how, end, deadLetterQueue) => {
      const { deliveries } = await start([fanout('one')]);
      await publish(envelope({ headers: { task: 'tasks.add', id: 'x' } }));
      await until('the delivery', () => deliveries.length === 1);
      await deliveries[0]?.requeue();
      await until('the redelivery', () => deliveries.length === 2);
      expect(await end(deliveries[1] as Delivery)).toBe(true);
      const { deadLetters } = autoClose(new Celeriac('operator', { brokerUrl: url }));
      expect(await deadLetters.list()).toMatchObject([{ queue: 'one', taskId: 'x', reason: 'boom', deadLetterQueue }]);
      await deadLetters.requeue('all');
      await until('the dead letter is delivered', () => deliveries.length === 3);
      expect(deliveries[2]?.decode().headers).toEqual({ task: 'tasks.add', id: 'x', redelivered: false });
    },
  );
});

describe("a broadcast that a Celery client pushed to the queue's list", () => {
  test('the message is delivered as a broadcast, and leaves no entry in unacked', async () => {
    const { deliveries } = await start([CELERY, fanout('one')]);
    await redis.command('LPUSH', 'one', envelope({}, { delivery_tag: 'listed' }));
    await until('it came', () => deliveries.length === 1);
    expect(deliveries[0]?.queue).toBe('one');
    expect(await redis.command('HLEN', 'unacked')).toBe(0);
    expect(await redis.command('ZCARD', 'unacked_index')).toBe(0);
    expect(await deliveries[0]?.ack()).toBe(true);
  });

  test('the message is dropped if another worker has requeued it', async () => {
    const { deliveries } = await start([CELERY, fanout('one')]);
    const info = { exchange: 'news', routing_key: 'celery', redelivered: true };
    await redis.command('LPUSH', 'one', envelope({}, { delivery_info: info }));
    await redis.command('LPUSH', 'one', envelope({}, { delivery_tag: 'second' }));
    await until('the other one', () => deliveries.length === 1);
    expect(deliveries[0]?.raw).toContain('"second"');
    await until('nothing is held', async () => (await redis.command('HLEN', 'unacked')) === 0);
    expect(deliveries).toHaveLength(1);
  });
});

describe('bindings of broadcast queues', () => {
  const bound = (): Promise<unknown> => redis.command('SMEMBERS', '_kombu.binding.news');

  test("bindings use kombu's format, and that of an auto-delete queue is removed when its worker stops", async () => {
    const { channel } = await start([fanout('one', { isAutoDelete: true }), fanout('two')]);
    expect(((await bound()) as string[]).sort()).toEqual(['celery\x06\x16\x06\x16one', 'celery\x06\x16\x06\x16two']);
    await channel.stopTaking();
    await redis.command('LPUSH', 'one', envelope());
    await channel.leave();
    expect(await bound()).toEqual(['celery\x06\x16\x06\x16two']);
    expect(await stored()).toEqual([]);
  });
});
