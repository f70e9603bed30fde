/** How messages sent through named exchanges are routed when they are recovered from a dead worker. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { bindingsOf } from '../../../src/broker/routing/bindings.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { QueueDeclaration } from '../../../src/broker/routing/queue.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const MEDIA: QueueDeclaration = { name: 'm', exchange: 'media', exchangeType: 'topic', routingKey: 'video.#' };
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
});

/** Adds an old unacked entry, as a dead Python worker leaves it. */
async function leave(exchange: string, routingKey: string): Promise<void> {
  const entry = `[${envelope({}, { delivery_tag: 'old' })}, ${JSON.stringify(exchange)}, ${JSON.stringify(routingKey)}]`;
  await redis.command('HSET', 'unacked', 'old', entry);
  await redis.command('ZADD', 'unacked_index', Date.now() / 1000 - 100, 'old');
}

async function bind(queue: QueueDeclaration): Promise<void> {
  for (const { key, member } of bindingsOf(keys, queue)) await redis.command('SADD', key, member);
}

async function start(overrides: Parameters<typeof testChannel>[1] = {}): Promise<TestChannel> {
  // After a slow reply from Redis, sweeps restore nothing for the length of a lease. So a later one must get its turn.
  const sweeping = { visibilityTimeoutSeconds: 60, unackedRestoreIntervalSeconds: 0.1, leaseSeconds: 10 };
  const opening = testChannel(url, { ...sweeping, ...overrides });
  onCleanup(() => stopChannel(opening.channel));
  await opening.channel.start();
  return opening;
}

const gone = (): Promise<void> => until('swept', async () => (await redis.command('HEXISTS', 'unacked', 'old')) === 0);

test('a message that is restored through a topic exchange goes to the queue whose pattern matches', async () => {
  await leave('media', 'video.mp4');
  const { deliveries } = await start({ queues: [MEDIA] });
  await until('restored and delivered', () => deliveries.length === 1);
  expect(deliveries[0]).toMatchObject({ queue: 'm' });
});

test('a restored message follows the bindings in Redis if the worker has not declared its exchange', async () => {
  await bind(MEDIA);
  await leave('media', 'video.mp4');
  await start();
  await gone();
  expect(await redis.command('LLEN', 'm')).toBe(1);
});

test('a restored message that matches no binding becomes a dead letter', async () => {
  await bind(MEDIA);
  await leave('media', 'audio');
  await start();
  await until('quarantined', async () => (await redis.command('XLEN', keys.quarantine)) === 1);
  const [[, fields]] = (await redis.command('XRANGE', keys.quarantine, '-', '+')) as [[string, string[]]];
  expect(fields.join()).toContain('no queue is bound to exchange "media" for the routing key "audio" any more');
  await gone();
});

test('a restored message that matches no binding goes to deadletterQueue if that is set', async () => {
  await leave('media', 'audio');
  await start({ deadletterQueue: 'dead' });
  await gone();
  expect(await redis.command('LLEN', 'dead')).toBe(1);
  expect(await redis.command('EXISTS', keys.quarantine)).toBe(0);
});

test("a dead worker's unacknowledged broadcast is dropped instead of redelivered", async () => {
  const news: QueueDeclaration = { name: 'one', exchange: 'news', exchangeType: 'fanout', routingKey: 'celery' };
  await bind({ ...news, name: 'bcast.of-somebody' });
  await leave('news', 'celery');
  const { deliveries } = await start({ queues: [news] });
  await gone();
  expect(deliveries).toEqual([]);
  expect(await redis.command('EXISTS', 'one', 'bcast.of-somebody', keys.quarantine)).toBe(0);
});

test('bindings are written when a worker starts, and again after the connection was lost', async () => {
  const bound = (): Promise<unknown> => redis.command('SMEMBERS', '_kombu.binding.media');
  await start({ queues: [MEDIA] });
  expect(await bound()).toEqual(['video.#\x06\x16^video\\..*?$\x06\x16m']);
  // Simulate a server that restarted without its data.
  await redis.command('DEL', '_kombu.binding.media');
  await redis.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
  await until('bound again', async () => ((await bound()) as string[]).length === 1);
});
