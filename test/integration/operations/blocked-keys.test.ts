/** Finds the retries that block a `keepOrder` key, with a real worker. */
import { expect, test } from '@jest/globals';
import type { TaskRecord } from '../../../src/features/history/record.ts';
import { Celeriac } from '../../../src/index.ts';
import { BlockedKeys } from '../../../src/operations/health/reading/blocked-keys.ts';
import { fleetPortsOf } from '../../../src/operations/health/reading/ports.ts';
import { THRESHOLDS } from '../../../src/operations/health/thresholds.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

test("a blocked key is found if no event names its queue, even in a queue that the manager's settings lack", async () => {
  const url = server.freshDb();
  const open = () => autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const [app, manager] = [open(), open()];
  app.task('change', { bind: true, limits: { concurrency: 1, by: 'key', keepOrder: true } }, (task, key: string) => {
    throw task.retry({ exc: new RangeError(key), countdown: 3600 });
  });
  autoClose(await startTestWorker(app, { queues: ['celery', 'orders'] }));
  const sinceMs = Date.now() - THRESHOLDS.hungMs;
  const records: TaskRecord[] = [];
  const calls = [
    { id: 'alone', queue: 'celery', waiting: 0 },
    { id: 'configured', queue: 'celery', waiting: 1 },
    { id: 'consumed', queue: 'orders', waiting: 2 },
  ];
  for (const { id, queue, waiting } of calls) {
    const first = await app.sendTask('change', { args: [id], queue, taskId: id });
    await until('the retry', async () => (await first.state()) === 'RETRY');
    await until('its message', async () => (await app.why(id)).place === 'scheduled');
    for (let sent = 0; sent < waiting; sent += 1) {
      const later = await app.sendTask('change', { args: [id], queue });
      await until('the wait list', async () => (await app.why(later.id)).place === 'limited');
    }
    const retry = { state: 'RETRY', atMs: sinceMs };
    records.push({ id, name: 'change', retries: 1, ...retry, steps: [retry] } as unknown as TaskRecord);
  }
  expect(await new BlockedKeys().read(fleetPortsOf(manager), records)).toMatchObject(calls.slice(1));
});
