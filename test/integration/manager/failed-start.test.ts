import { expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { serve } from '../../../src/manager/api/server.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { freePort } from '../../support/redis.ts';

const redis = useRedis();

class FailingManager extends JobManager {
  override start(): Promise<void> {
    return Promise.reject(new Error('cannot start'));
  }
}

test('a server whose manager fails to start releases its port', async () => {
  const app = autoClose(
    new Celeriac('shop', { brokerUrl: redis.url, resultBackend: redis.url, celeriacManagerOpenAccess: true }),
  );
  const port = await freePort();
  await expect(serve(new FailingManager(app), { port })).rejects.toThrow('cannot start');
  const server = await serve(new JobManager(app), { port });
  await server.stop();
  expect(server.port).toBe(port);
});
