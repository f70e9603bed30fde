/** Some hosts and proxies refuse the command CLIENT. */
import { expect, test } from '@jest/globals';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

test('a worker that may not call CLIENT still receives messages by blocking pops, and leaves no keys when it stops', async () => {
  const url = new URL(server.freshDb());
  const redis = testPort(url.href);
  await redis.command('ACL', 'SETUSER', 'no-client', 'on', '>secret', '~*', '&*', '+@all', '-client');
  onCleanup(() => redis.command('ACL', 'DELUSER', 'no-client'));
  [url.username, url.password] = ['no-client', 'secret'];
  const { channel, deliveries } = testChannel(url.href, { leaseSeconds: 6 });
  await channel.start();
  await until('a pop to wait on each list', async () => {
    const clients = ((await redis.command('CLIENT', 'LIST')) as string).split('\n');
    return clients.filter((line) => /flags=\w*b.* cmd=blmove .*user=no-client/u.test(line)).length === 4;
  });
  await redis.command('LPUSH', 'celery', envelope());
  await until('the delivery', () => deliveries.length === 1);
  expect(deliveries[0]?.arrivedWhileIdle).toBe(true);
  expect(await deliveries[0]?.ack()).toBe(true);
  await channel.stopTaking();
  await channel.leave();
  expect(await redis.command('KEYS', 'celeriac:*')).toEqual([]);
});
