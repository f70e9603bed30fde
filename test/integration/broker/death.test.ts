/** Crash information that recovery passes to the next worker, and workers that were wrongly declared dead. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Envelope } from '../../../src/protocol/envelope.ts';
import { readCrashes } from '../../../src/protocol/crashes.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

/** Returns a channel that holds messages with these tags. */
async function holding(...tags: string[]): Promise<TestChannel> {
  for (const tag of tags) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
  const rig = testChannel(url, { leaseSeconds: 1 });
  await rig.channel.start();
  await until('all taken', () => rig.deliveries.length === tags.length);
  return rig;
}

async function leave({ channel, deliveries }: TestChannel): Promise<void> {
  await Promise.all(deliveries.map((delivery) => delivery.ack()));
  await channel.stopTaking();
  await channel.leave();
}

test('the task that ran alone when its worker crashed is requeued first, with the crash recorded in its message', async () => {
  const dying = await holding('a', 'b', 'c');
  const { instance } = dying.channel;
  await redis.command('CONFIG', 'SET', 'maxmemory', 1);
  // A full Redis must still accept this record. Without it, other tasks would be blamed for the crash.
  await dying.channel.membership.recordIsolationRun({ running: ['b'], isAlone: true });
  await redis.command('CONFIG', 'SET', 'maxmemory', 0);
  dying.channel.destroy();

  const next = testChannel(url, { recordsCrashes: true });
  // A blocking pop replies on a separate connection, and would deliver the first message out of order.
  next.demand = { free: 0, room: 0, ahead: 0 };
  await next.channel.start();
  await until('all recovered', async () => (await redis.command('LLEN', 'celery')) === 3);
  next.demand = { free: 3, room: 0, ahead: 0 };
  next.channel.demandChanged();
  await until('all delivered', () => next.deliveries.length === 3);
  const told = next.deliveries.map(({ field, raw }) => [field, readCrashes((JSON.parse(raw) as Envelope).properties)]);
  expect(told).toEqual([
    ['b', { among: 0, suspects: 1, alone: [instance] }],
    ['a', null],
    ['c', null],
  ]);
  await leave(next);
});

test('a worker that was wrongly declared dead rejoins, and records that it did not crash', async () => {
  const rig = await holding();
  const { instance } = rig.channel;
  await redis.command('ZREM', keys.members, instance);
  await redis.command('DEL', keys.member(instance));
  await until(
    'it has joined anew',
    async () => (await rig.channel.membership.falselyDeclaredDead([instance, 'dead'])).length > 0,
  );
  expect(await rig.channel.membership.falselyDeclaredDead(['dead', instance])).toEqual([instance]);
  await leave(rig);
});
