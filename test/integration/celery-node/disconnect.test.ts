/** A program cannot await celery-node's `delay()`, so `disconnect()` waits for the sends. */
import { expect, test } from '@jest/globals';
import { createClient } from '../../../src/celery-node/celery-node.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';

const server = useRedis();

test('disconnect sends the pending calls', async () => {
  const url = server.freshDb();
  const client = createClient(url, url);
  for (const order of [1, 2, 3]) client.createTask('mail').delay(order);
  await client.disconnect();
  expect(await testPort(url).command('LLEN', 'celery')).toBe(3);
});

test('disconnect gives up a call that would retry forever, whose result then rejects', async () => {
  const proxy = await Proxy.start(server.freshDb());
  proxy.refuse(true);
  const client = createClient(proxy.url, proxy.url, 'celery', { task_publish_retry_policy: { max_retries: null } });
  const result = client.createTask('mail').delay();
  await client.disconnect();
  await expect(result.get()).rejects.toThrow(/closed/u);
});
