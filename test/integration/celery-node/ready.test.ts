/** `isReady()` of a celery-node client checks both servers. */
import { expect, test } from '@jest/globals';
import { createClient } from '../../../src/celery-node/celery-node.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';

const server = useRedis();

function isReady(broker: string, backend: string): Promise<void> {
  const client = createClient(broker, backend);
  onCleanup(() => client.disconnect());
  return client.isReady();
}

test('isReady resolves only if both the broker and the result backend accept the connection', async () => {
  const url = server.freshDb();
  const refused = url.replace('//', '//stranger:wrong@');
  await expect(isReady(url, url)).resolves.toBeUndefined();
  await expect(isReady(refused, url)).rejects.toThrow('WRONGPASS');
  await expect(isReady(url, refused)).rejects.toThrow('WRONGPASS');
});
