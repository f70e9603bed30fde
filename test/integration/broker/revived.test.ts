/** A stalled worker resumes after its peers have started to recover its messages, but before they have finished. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { LEAVE, RENEW } from '../../../src/broker/leases/scripts.ts';
import { envelope, stopChannel, testChannel, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();

test('a worker that reconnects after its lease expired cannot ack a message that was requeued meanwhile, but can ack the others', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const proxy = await Proxy.start(url);
  const lost: Delivery[] = [];
  const rig = testChannel(proxy.url, {
    leaseSeconds: 3,
    recoveryIntervalSeconds: 600,
    onTakenOver: (isLost) => void lost.push(...rig.deliveries.filter(isLost)),
  });
  // One fetch takes both. A blocking pop could deliver the first one last.
  for (const tag of ['kept', 'put back']) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
  await rig.channel.start();
  onCleanup(() => stopChannel(rig.channel));
  await until('both', () => rig.deliveries.length === 2);
  proxy.fail(calls(RENEW));
  await until('the lease to be over', () => !rig.channel.isConsuming);
  // Simulate only the first step of a recovery. The last step would deregister the worker.
  await redis.command('HDEL', keys.unacked, 'put back');
  await redis.command('ZREM', keys.unackedIndex, 'put back');
  await redis.command('ZREM', keys.held(rig.channel.instance), 'put back');
  proxy.fail(null);
  await until('it to know', () => lost.length > 0);
  expect(lost.map(({ field }) => field)).toEqual(['put back']);
  expect(await rig.deliveries[0]?.ack()).toBe(true);
  expect(await rig.deliveries[1]?.ack()).toBe(false);
});

/** A worker holds one message and cannot renew its lease. A peer has requeued that message. */
async function recovered({ isFinished }: { isFinished: boolean }) {
  const url = server.freshDb();
  const [redis, proxy, peerProxy] = [testPort(url), await Proxy.start(url), await Proxy.start(url)];
  const rig = testChannel(proxy.url, { leaseSeconds: 1, recoveryIntervalSeconds: 600 });
  const { channel } = rig;
  await channel.start();
  await redis.command('LPUSH', 'celery', envelope());
  await until('the delivery', () => rig.deliveries.length === 1);
  const [delivery, former] = [rig.deliveries[0] as Delivery, channel.instance];
  rig.demand = { free: 0, room: 0, ahead: 0 };
  proxy.fail(calls(RENEW));
  await until('the lease to be over', () => channel.membership.isOverdue);
  if (!isFinished) peerProxy.fail(calls(LEAVE));
  const peer = testChannel(peerProxy.url, { nodename: 'peer@test' });
  await peer.channel.start();
  await until('the takeover', () => peer.deliveries.length === 1);
  const formerLease = (): Promise<unknown> => redis.command('ZSCORE', keys.members, former);
  if (isFinished) await until('the deregistration', async () => (await formerLease()) === null);
  const expectRejoin = async (): Promise<void> => {
    await until('a valid lease', () => !channel.membership.isOverdue);
    expect(channel.instance).not.toBe(former);
    expect(channel.hasLost(delivery)).toBe(true);
  };
  return { channel, proxy, formerLease, expectRejoin };
}

test('a worker whose recovery has begun but not ended cannot renew its lease, and rejoins under a new id', async () => {
  const { proxy, formerLease, expectRejoin } = await recovered({ isFinished: false });
  const expired = await formerLease();
  expect(expired).not.toBeNull();
  proxy.fail(null);
  await expectRejoin();
  expect(await formerLease()).toBe(expired);
});

test.each([
  ['begun', false],
  ['ended', true],
])('a new queue does not revive the id of a worker whose recovery has %s', async (_, isFinished) => {
  const { channel, proxy, formerLease, expectRejoin } = await recovered({ isFinished });
  const expired = await formerLease();
  await channel.consumed.add({ name: 'more', exchange: 'more', exchangeType: 'direct', routingKey: 'more' });
  expect(await formerLease()).toBe(expired);
  proxy.fail(null);
  await expectRejoin();
  expect(channel.queues).toContain('more');
});
