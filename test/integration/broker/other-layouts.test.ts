/** Two apps share a broker, but name its keys differently. Each recovers its own dead workers. */
import { expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { ChannelOptions } from '../../../src/broker/channel-options.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const { members } = new BrokerKeys();
const queuesOf = (name: string) => [{ name, exchange: name, exchangeType: 'direct' as const, routingKey: name }];
const OTHER_UNACKED = { keys: new BrokerKeys({ unackedKey: 'shop_unacked', unackedIndexKey: 'shop_index' }) };
const OTHER_LISTS = { keys: new BrokerKeys({ separator: ':' }) };

/** Leaves a dead worker that holds one message of priority 3, and returns its instance. */
async function deadWorker(url: string, queue: string, options: Partial<ChannelOptions>): Promise<string> {
  const redis = testPort(url);
  const { channel, deliveries } = testChannel(url, { ...options, queues: queuesOf(queue), withoutMaintenance: true });
  // The lease thread could renew the lease once more after `destroy()`.
  jest.spyOn(channel.membership, 'renewInThread').mockReturnValue();
  const message = envelope({}, { priority: 3, delivery_info: { exchange: '', routing_key: queue } });
  await redis.command('LPUSH', (options.keys ?? new BrokerKeys()).list(queue, 3), message);
  await channel.start();
  await until('the delivery', () => deliveries.length === 1);
  const { instance } = channel;
  channel.destroy();
  await redis.command('ZADD', members, 'XX', Date.now() / 1000 - 1, instance);
  return instance;
}

async function receivesItAgain(url: string, queue: string, options: Partial<ChannelOptions>): Promise<void> {
  const { channel, deliveries } = testChannel(url, { ...options, queues: queuesOf(queue) });
  await channel.start();
  await until('the recovered message', () => deliveries.length === 1);
}

test.each([
  ['unacked', OTHER_UNACKED],
  ['lists', OTHER_LISTS],
])('a dead worker with other names for %s is left to its own app', async (_, options) => {
  const url = server.freshDb();
  const foreign = await deadWorker(url, 'shop', options);
  await deadWorker(url, 'blog', {});
  await receivesItAgain(url, 'blog', {});
  expect(await testPort(url).command('ZSCORE', members, foreign)).not.toBeNull();
  await receivesItAgain(url, 'shop', options);
});

test('a worker with changed priority settings recovers the dead worker of its queue', async () => {
  const url = server.freshDb();
  await deadWorker(url, 'shop', OTHER_LISTS);
  await receivesItAgain(url, 'shop', {});
});

test('the dead worker of an app that has not come back for a day is recovered by another', async () => {
  const url = server.freshDb();
  const [foreign, redis] = [await deadWorker(url, 'shop', OTHER_UNACKED), testPort(url)];
  await redis.command('ZADD', members, Date.now() / 1000 - 90_000, foreign);
  await testChannel(url).channel.start();
  await until('the recovery', async () => (await redis.command('ZSCORE', members, foreign)) === null);
});
