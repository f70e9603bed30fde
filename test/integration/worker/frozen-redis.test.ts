/** A Redis that is frozen keeps its connections open, and answers nothing. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { tempFolder } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { startServer } from '../../support/redis.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

test('an idle worker obeys TERM within 10 seconds while its broker and its result backend are frozen', async () => {
  const [broker, backend] = await Promise.all([startServer(), startServer()]);
  const settings = { beat_schedule: { relay: { task: 'relay', schedule: 3600 } } };
  const worker = await startWorker(
    { broker: broker.url, backend: backend.url },
    {
      app: join(import.meta.dirname, '../../fixtures/apps/relay.mjs'),
      settings,
      args: ['-P', 'prefork', '-c', '1', '-E', '-B', '-s', join(tempFolder(), 'runs')],
    },
  );
  // The task opens the connections for sends and results, and starts the lease thread.
  await resultOf(openShop(broker.url, { resultBackend: backend.url }).app.sendTask('relay'));
  await until('a task has ended', () => worker.output().includes(' succeeded in '));
  for (const { pid } of [broker, backend]) process.kill(pid, 'SIGSTOP');
  const since = performance.now();
  expect(await worker.stop()).toBe(0);
  expect(performance.now() - since).toBeLessThan(10_000);
  expect(worker.output()).toContain('Redis is unreachable');
});
