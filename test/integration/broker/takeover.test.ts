/** A worker keeps its lease, learns which messages it has lost, and clears records that have no message to restore. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { EntryReader } from '../../../src/broker/holding/entries.ts';
import { Membership } from '../../../src/broker/leases/membership.ts';
import { Recovery } from '../../../src/broker/leases/recovery.ts';
import { Bindings } from '../../../src/broker/routing/bindings.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { FanoutChannels } from '../../../src/broker/base/fanout.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { LoopBlockLimit } from '../../../src/util/system/loop-block-limit.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
/** For each call of `onTakenOver`, the fields of the lost deliveries. */
let lost: string[][];

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  lost = [];
});

/** Returns a channel that holds the messages `a` and `b`, and a broadcast. */
async function holding(): Promise<TestChannel> {
  for (const tag of ['a', 'b']) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
  const rig: TestChannel = testChannel(url, {
    queues: [
      { name: 'celery', exchange: 'celery', exchangeType: 'direct', routingKey: 'celery' },
      { name: 'news', exchange: 'news', exchangeType: 'fanout', routingKey: 'celery' },
    ],
    // The short visibility timeout makes the renewals frequent.
    visibilityTimeoutSeconds: 0.4,
    withoutMaintenance: true,
    onTakenOver: (isLost) => lost.push(rig.deliveries.filter(isLost).map(({ field }) => field)),
  });
  await rig.channel.start();
  const channels = new FanoutChannels({ database: parseRedisTarget(url).db });
  await redis.command('PUBLISH', channels.channel('news', 'celery'), envelope());
  await until('all are delivered', () => rig.deliveries.length === 3);
  await until('both are visible', async () => (await redis.command('ZCOUNT', keys.unackedIndex, 0, 4e9)) === 2);
  return rig;
}

test('a renewal reports the message that another worker has restored, and its ack does not count the loss again', async () => {
  const { channel, deliveries, log } = await holding();
  await redis.transaction([
    ['ZREM', keys.unackedIndex, 'b'],
    ['HDEL', keys.unacked, 'b'],
  ]);
  await until('the loss is reported', () => lost.length > 0);
  expect(lost).toEqual([['b']]);
  const queued = deliveries.filter(({ queue }) => queue === 'celery');
  expect(await Promise.all(queued.map((delivery) => delivery.ack()))).toEqual([true, false]);
  expect(channel.leaseLosses).toBe(1);
  expect(log.filter((line) => line.includes('Lease lost'))).toEqual([
    'WARNING Lease lost: 1 message(s) held here were restored by another worker, or Redis lost them',
  ]);
});

test('a worker that rejoins has lost all its messages, but not its broadcasts', async () => {
  await holding();
  await redis.command('FLUSHDB');
  await until('the loss is reported', () => lost.length > 0);
  expect(lost).toEqual([['a', 'b']]);
});

test('the visibility sweep removes an index entry that has no message, and restores the others', async () => {
  await redis.command('HSET', keys.unacked, 'whole', `[${envelope()}, "", "other"]`);
  await redis.command('ZADD', keys.unackedIndex, 1, 'dangling', 2, 'whole');
  await testChannel(url, { unackedRestoreIntervalSeconds: 0.1, unackedMutexExpireSeconds: 1 }).channel.start();
  await until('the index is empty', async () => (await redis.command('EXISTS', keys.unackedIndex)) === 0);
  expect(await redis.command('LLEN', 'other')).toBe(1);
  expect(await redis.command('EXISTS', keys.quarantine)).toBe(0);
});

test("the visibility sweep restores no message for a test's fake date", async () => {
  await redis.command('HSET', keys.unacked, 'old', `[${envelope()}, "", "old"]`, 'new', `[${envelope()}, "", "new"]`);
  await redis.command('ZADD', keys.unackedIndex, 1, 'old', Date.now() / 1000, 'new');
  const realNow = Date.now;
  const now = jest.spyOn(Date, 'now').mockImplementation(() => realNow() + 86_400_000);
  onCleanup(() => now.mockRestore());
  await testChannel(url, { unackedRestoreIntervalSeconds: 0.1, unackedMutexExpireSeconds: 1 }).channel.start();
  await until('the sweep', async () => (await redis.command('LLEN', 'old')) === 1);
  expect(await redis.command('HKEYS', keys.unacked)).toEqual(['new']);
});

test('undoing an early ack that has failed pushes no copy, because the message may still be in unacked', async () => {
  const { channel, deliveries } = await holding();
  await channel.stopTaking();
  const [a, b] = deliveries.filter(({ queue }) => queue === 'celery') as [Delivery, Delivery];
  const undone = await channel.undoAcks([
    { delivery: a, priority: 0, answer: Promise.reject(new Error('the connection is closed')) },
    { delivery: b, priority: 0, answer: b.ack() },
  ]);
  expect(undone).toBe(1);
  expect(await redis.command('LRANGE', 'celery', 0, -1)).toEqual([expect.stringContaining('"delivery_tag":"b"')]);
  expect(await redis.command('HKEYS', keys.unacked)).toEqual(['a']);
});

test("recovery skips a dead worker's entry that names a fanout exchange, and requeues the others", async () => {
  await redis.command(
    'HSET',
    keys.unacked,
    'copy',
    `[${envelope()}, "news", ""]`,
    'a',
    `[${envelope()}, "", "celery"]`,
  );
  for (const set of [keys.unackedIndex, keys.held('dead')]) await redis.command('ZADD', set, 1, 'a', 2, 'copy');
  await redis.command('ZADD', keys.members, 1, 'dead');
  const recovery = new Recovery({
    redis,
    keys,
    entries: new EntryReader(redis, keys, new Bindings(redis, keys, new Map([['news', 'fanout']])), [0]),
    logger: keepingLogger(),
    instance: 'alive',
    quarantineMaxLength: 10,
    requeueParked: async () => 0,
  });
  expect(await recovery.recover('dead')).toBe(1);
  expect(await redis.command('LLEN', 'celery')).toBe(1);
  expect(await redis.command('EXISTS', keys.held('dead'), keys.members, keys.quarantine)).toBe(0);
});

test('if the lease thread throws, its error is logged and the main thread renews the lease', async () => {
  const logged: unknown[][] = [];
  const ignore = (): undefined => undefined;
  const membership = new Membership({
    redis,
    keys,
    logger: { ...keepingLogger(), critical: (...line) => void logged.push(line) },
    nodename: 'celery@test',
    leaseSeconds: 60,
    visibilityTimeoutSeconds: 3600,
    loopBlockLimit: new LoopBlockLimit({ defaultSeconds: 60 }),
    // The thread throws when it opens a connection to no server.
    connection: { target: { ...parseRedisTarget(url), servers: [] as never }, options: {} },
    onRejoined: ignore,
    onRenewedLate: ignore,
    onRenewal: ignore,
    onLost: ignore,
  });
  onCleanup(() => membership.abandon());
  await membership.join([], []);
  const deadline = async (): Promise<number> =>
    Number(await redis.command('ZSCORE', keys.members, membership.instance));
  const before = await deadline();
  membership.renewInThread();
  await until('the failure', () => logged.length > 0);
  expect(logged).toEqual([
    [expect.stringContaining('The lease thread failed'), { error: expect.objectContaining({ name: 'TypeError' }) }],
  ]);
  await until('a renewal', async () => (await deadline()) > before);
});
