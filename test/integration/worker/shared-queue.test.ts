/** Celeriac workers with different tasks on one queue: each message waits for the one that runs it. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, xmap } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const POOLS = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');
const keys = new BrokerKeys();
const server = useRedis();

test('workers with different tasks share one queue, at every priority and with delayed tasks', async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  const workers = await Promise.all([
    startWorker({ broker: url }, { args: ['-c', '2', '-n', 'one@h'] }),
    startWorker({ broker: url }, { args: ['-c', '2', '-n', 'other@h'], app: POOLS }),
  ]);
  const sent = await Promise.all(
    Array.from({ length: 60 }, (_item, i) =>
      client.sendTask<number>(i % 2 === 0 ? 'tasks.add' : 'pools.add', {
        args: [i, 1],
        priority: (i % 4) * 3,
        ...(i % 5 === 0 ? { countdown: 1 } : {}),
      }),
    ),
  );
  const results = await Promise.all(sent.map((result) => result.get({ timeout: 120 })));
  expect(results).toEqual(sent.map((_result, i) => i + 1));
  expect(await Promise.all(workers.map((worker) => worker.stop()))).toEqual([0, 0]);
  expect(workers[0].output()).not.toContain('pools.add');
  expect(await redis.command('EXISTS', 'unacked', 'unacked_index', keys.quarantine, keys.parked('celery'))).toBe(0);
});

test("other workers' messages keep their order while a worker learns their names and marks their maps", async () => {
  const url = server.freshDb();
  const redis = testPort(url);
  const names = Array.from({ length: 2400 }, (_, i) => `py.${i % (1 + Math.floor(i / 100))}`);
  const celeriacPythonQueues = { celery: [...new Set(names)] };
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, celeriacPythonQueues }));
  app.configure({ logger: keepingLogger([]), env: {} });
  const ours = app.task('ours', () => 1);
  const ids = async (): Promise<string[]> =>
    ((await redis.command('LRANGE', 'celery', 0, -1)) as string[]).map(
      (raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id,
    );
  await Promise.all(
    names.map((name, i) => (i % 3 === 0 ? xmap(app.signature(name), [i]) : app.signature(name)).applyAsync()),
  );
  const before = await ids();
  const last = await ours.delay();
  await testWorker(app, { concurrency: 10 }).start();
  await last.get({ timeout: 60 });
  let after: string[] = [];
  await until('all are back', async () => (after = await ids()).length === before.length);
  expect(after).toEqual(before);
});
