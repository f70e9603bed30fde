/**
 * Keys that must not disappear early have no TTL, because a full Redis may evict keys that have one. Workers delete
 * them instead, and the last worker to exit sets a TTL.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { PeerRegistry } from '../../../src/broker/control/neighbour-memory.ts';
import { ACK } from '../../../src/broker/holding/scripts.ts';
import { deleteExpired, LEAVE } from '../../../src/broker/leases/scripts.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';
import { admissionKeys } from '../../../src/features/admission/keys.ts';

const keys = new BrokerKeys();
/** The maximum number of keys on which leave.lua sets a TTL. */
const MOST_LEFT = 5000;
const DAY = 86_400;

const server = useRedis();
let url: string;
let redis: RedisPort;
beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

async function start(): Promise<TestChannel> {
  const started = testChannel(url);
  await started.channel.start();
  return started;
}

const ttl = async (key: string): Promise<number> => Number(await redis.command('TTL', key));
const ack = (instance: string): Promise<unknown> =>
  redis.run(ACK, [keys.answers(instance), keys.unacked, keys.unackedIndex, keys.held(instance)], ['answer:0', 1, 'x']);

/** Removes a member whose lease has expired, as a worker of any release does. */
const bury = async (instance: string): Promise<void> => {
  await redis.command('ZREM', keys.members, instance);
  await redis.command('DEL', keys.member(instance));
};

test("a worker's cached script replies have no TTL, and are deleted a day after its lease ends", async () => {
  const { channel, deliveries } = await start();
  const answers = keys.answers(channel.instance);
  await redis.command('LPUSH', 'celery', envelope());
  await until('delivered', () => deliveries.length === 1);
  expect(await deliveries[0]?.ack()).toBe(true);
  // The ack uses a second answer field if the call that reveals or claims the message is still in flight.
  const fields = (await redis.command('HKEYS', answers)) as string[];
  expect(fields).toContain('answer:0');
  expect(fields.filter((field) => field !== 'answer:1')).toHaveLength(2);
  expect(await ttl(answers)).toBe(-1);
  // In this order, because a renewal in between moves the deletion.
  const goesAt = Number(await redis.command('ZSCORE', keys.expiry, answers));
  const [now] = (await redis.command('TIME')) as [string];
  expect(goesAt - Number(now)).toBeGreaterThan(DAY);
  expect(goesAt - Number(now)).toBeLessThanOrEqual(DAY + 60);

  // A live worker would register again, and schedule the deletion of another key.
  channel.destroy();
  await bury(channel.instance);
  await deleteExpired(redis, keys);
  expect(await redis.command('EXISTS', answers)).toBe(1);
  await redis.command('ZADD', keys.expiry, now, answers);
  await deleteExpired(redis, keys);
  expect(await redis.command('EXISTS', answers, keys.expiry)).toBe(0);
});

test('cached script replies of an unregistered or stopped worker get a TTL of one day', async () => {
  await ack('stranger');
  expect(await ttl(keys.answers('stranger'))).toBeGreaterThan(DAY - 60);
  const { channel } = await start();
  const { instance } = channel;
  await channel.stopTaking();
  await channel.leave();
  expect(await redis.command('EXISTS', keys.answers(instance))).toBe(0);
  await ack(instance);
  expect(await ttl(keys.answers(instance))).toBeGreaterThan(DAY - 60);
});

test('the Redis keys that list the known workers have a TTL only while no worker is running', async () => {
  const memory = new PeerRegistry(redis, keys, 600);
  const [one, two] = [await start(), await start()];
  await memory.remember('celery', ['py@h'], ['tasks.python']);
  const remembered = [keys.tasks('celery'), keys.workers('celery')];
  const lives = (): Promise<number[]> => Promise.all([...remembered, keys.expiry].map(ttl));
  expect(await lives()).toEqual([-1, -1, -1]);
  await one.channel.stopTaking();
  await one.channel.leave();
  expect(await lives()).toEqual([-1, -1, -1]);
  await two.channel.stopTaking();
  await two.channel.leave();
  for (const seconds of await lives()) {
    expect(seconds).toBeGreaterThan(500);
    expect(seconds).toBeLessThanOrEqual(601);
  }
  await start();
  await memory.remember('celery', ['py@h'], ['tasks.python']);
  expect(await lives()).toEqual([-1, -1, -1]);
});

test('key cleanup keeps a key whose TTL a worker of release 0.1.0 has extended', async () => {
  const [now] = (await redis.command('TIME')) as [string];
  await redis.command('ZADD', keys.revoked, Number(now) + 50, 'id');
  await redis.command('EXPIRE', keys.revoked, 50);
  await redis.command('ZADD', keys.expiry, now, keys.revoked);
  await deleteExpired(redis, keys);
  expect(await redis.command('EXISTS', keys.revoked)).toBe(1);
});

test('removing the last dead worker sets a TTL on its cached script replies', async () => {
  const { channel } = await start();
  const { instance } = channel;
  channel.destroy();
  await redis.command('ZADD', keys.members, 1, instance);
  expect(await LEAVE.run(redis, keys, { instance, queues: [], lists: [], dead: { bindings: [] } })).toBe(true);
  expect(await ttl(keys.answers(instance))).toBeGreaterThan(DAY - 60);
});

test('the last worker to stop sets a TTL on at most 5,000 keys, and leaves the rest for the next worker', async () => {
  const [now] = (await redis.command('TIME')) as [string];
  const names = Array.from({ length: MOST_LEFT + 1 }, (_, i) => `${admissionKeys.debounce(keys, 't:')}${i}`);
  await redis.command('MSET', ...names.flatMap((name) => [name, '1']));
  await redis.command('ZADD', keys.expiry, ...names.flatMap((name, i) => [Number(now) + DAY + i, name]));
  const { channel } = await start();
  await channel.stopTaking();
  await channel.leave();
  expect(await ttl(names[0] as string)).toBeGreaterThan(DAY - 60);
  expect(await ttl(names.at(-1) as string)).toBe(-1);
  expect(await ttl(keys.expiry)).toBe(-1);
});
