/**
 * A caller is informed if its task waits in a queue that no worker consumes, but not if a worker has already taken the
 * task.
 */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const server = useRedis();

test("a timeout error names the task's queue only if no worker consumes it", async () => {
  const url = server.freshDb();
  const app = autoClose(
    new Celeriac('shop', {
      brokerUrl: url,
      resultBackend: url,
      taskRoutes: { 'images.*': { queue: 'images' } },
    }),
  );
  app.configure({ logger: keepingLogger() });
  app.task('slow', { bind: true }, (task) => new Promise((resolve) => task.signal.addEventListener('abort', resolve)));
  const alone = await app.sendTask('images.resize');
  await expect(alone.get({ timeout: 2 })).rejects.toThrow(
    /not ready after 2 s: it waits in queue images, which no responding worker consumes$/,
  );
  const taken = await app.sendTask('prints.make', { queue: 'prints' });
  await app.broker.command('DEL', 'prints');
  await expect(taken.get({ timeout: 2 })).rejects.toThrow(/not ready after 2 s$/);
  autoClose(await startTestWorker(app));
  const running = await app.sendTask('slow');
  await expect(running.get({ timeout: 2 })).rejects.toThrow(/not ready after 2 s$/);
  await expect(alone.get({ timeout: 2 })).rejects.toThrow(/queue images/);
  await running.revoke({ terminate: true });
});
