/**
 * A worker reports at startup if the open file limit is too low. With the limit it asks for, it runs and exits cleanly.
 */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { launch, type RunningWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const TOO_FEW = 36;

const server = useRedis();

function start(url: string, pool: string, limit: number, ready: RegExp | null): Promise<RunningWorker> {
  const app = join(root, 'test', 'fixtures', 'apps', 'pools.mjs');
  const worker = [join(root, 'dist', 'cli', 'main.js'), '-A', app, 'worker', '-l', 'info', '-P', pool, '-c', '3'];
  const command = [
    '-c',
    `ulimit -n ${limit}; exec "$@"`,
    'sh',
    process.execPath,
    ...worker,
    '-E',
    '--health-port',
    '0',
  ];
  return launch('sh', command, { ...process.env, INTEROP_BROKER: url, INTEROP_BACKEND: url }, ready);
}

test.each(['async', 'threads', 'prefork'])(
  'a worker with the %s pool reports how many more file descriptors it needs, and runs with that many',
  async (pool) => {
    const url = server.freshDb();
    const refused = await start(url, pool, TOO_FEW, null);
    expect(await refused.ended).toBe(1);
    const [, needed, free] =
      /needs (\d+) more files and sockets, and this process can open only (\d+): raise .*ulimit -n/.exec(
        refused.output(),
      ) ?? [];
    const worker = await start(url, pool, TOO_FEW + Number(needed) - Number(free), / ready\./);
    const client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
    const results = await Promise.all([1, 2, 3, 4].map((x) => client.sendTask('pools.add', { args: [x, 1] })));
    expect(await Promise.all(results.map((result) => result.get({ timeout: 60 })))).toEqual([2, 3, 4, 5]);
    expect(await worker.stop()).toBe(0);
    expect(worker.output()).not.toMatch(/EMFILE|descriptor|ERROR|CRITICAL/);
  },
  120_000,
);
