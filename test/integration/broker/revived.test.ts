/** A stalled worker resumes after its peers have started to recover its messages, but before they have finished. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { RENEW } from '../../../src/broker/leases/scripts.ts';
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
  await rig.channel.start();
  onCleanup(() => stopChannel(rig.channel));
  for (const tag of ['kept', 'put back']) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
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
