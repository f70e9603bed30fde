/** The child processes and threads of a pool: their memory limit, their signals, and their calls to the worker. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pool-children.mjs');
const server = useRedis();

describe.each(['threads', 'prefork'])('pool %s', (pool) => {
  let worker: RunningWorker;
  let client: Celeriac;
  let folder: string;

  beforeAll(async () => {
    const url = server.freshDb();
    const settings = { worker_max_memory_per_child: 200 * 1024, celeriac_pool_spares: 0 };
    folder = tempFolder();
    const options = { app: APP, args: ['-P', pool, '-c', '1'], settings, env: { TMPDIR: folder } };
    worker = await startWorker({ broker: url }, options);
    client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
  });

  const run = async <T>(name: string, ...args: unknown[]): Promise<T> =>
    (await client.sendTask<T>(`children.${name}`, { args })).get({ timeout: 60 });
  const logged = (pattern: RegExp): Promise<void> => until(String(pattern), () => pattern.test(worker.output()));

  test('a task writes, reads and deletes the fields of a hash through the worker', async () => {
    expect(await run('values')).toEqual([
      ['first', { b: '2', c: '3' }],
      [null, {}],
    ]);
  });

  test("a task's critical log line keeps its level", async () => {
    await run('critical');
    await logged(/CRITICAL\/\w+PoolWorker-1\] children\.critical\[\S+\]: the disk is full/u);
  });

  test('a child is replaced after the task that takes it over worker_max_memory_per_child', async () => {
    const first = await run('keep', 1);
    expect(await run('keep', 200)).toEqual(first);
    expect(await run('keep', 1)).not.toEqual(first);
    await logged(/PoolWorker-1' pid:\d+ is replaced: it uses \d+ KiB, more than 204800 KiB/u);
  });

  test('a task that exceeds resourceLimits.memory without yielding fails with MemoryError, and the next task runs', async () => {
    const how = pool === 'threads' ? 'its heap is full' : String.raw`\d+ MiB`;
    await expect(run('grow')).rejects.toMatchObject({
      excType: 'MemoryError',
      excMessage: [expect.stringMatching(new RegExp(`^the task took more than 150 MiB .*: ${how}$`, 'u'))],
    });
    expect(await run('keep', 0)).toHaveLength(2);
  });

  if (pool !== 'prefork') return;

  test('objgraph writes a heap snapshot of the worker that only its owner can read', async () => {
    const replies = await client.control.inspect({ limit: 1, timeout: 100 }).objgraph();
    const [{ filename }] = Object.values(replies ?? {}) as [{ filename: string }];
    expect([dirname(filename), statSync(filename).mode & 0o777]).toEqual([folder, 0o600]);
    expect(readFileSync(filename, 'latin1')).toMatch(/^\{"snapshot":\{"meta":/u);
    await logged(/Writing a heap snapshot to \S+\.heapsnapshot/u);
  }, 120_000);

  test('a child process ignores SIGINT', async () => {
    const before = await run<[pid: number, thread: number]>('keep', 0);
    process.kill(before[0], 'SIGINT');
    expect(await run('keep', 0)).toEqual(before);
  });

  test("the worker logs the error of an app's SIGTERM handler in a child process, and still exits with 0", async () => {
    await run('faulty_handler');
    expect(await worker.stop()).toBe(0);
    expect(worker.output()).toMatch(
      /WARNING\/ForkPoolWorker-\d+\] A SIGTERM handler of the app failed: Error: cannot close the database/u,
    );
  });
});
