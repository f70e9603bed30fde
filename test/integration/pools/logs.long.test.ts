/** The log and console output of tasks reaches log collectors in the same form from every pool. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const APPS = join(import.meta.dirname, '..', '..', 'fixtures', 'apps');
const APP = join(APPS, 'pools.mjs');
const PRINTING = join(APPS, 'printing.mjs');

const server = useRedis();

test.each(['async', 'prefork', 'threads'])(
  "a task's log lines and console output carry its id (pool %s)",
  async (pool) => {
    const broker = server.freshDb();
    const client = autoClose(new Celeriac('client', { broker_url: broker, result_backend: broker }));
    const worker = await startWorker({ broker }, { app: APP, args: ['-P', pool, '--log-format', 'json'] });
    const { id } = await client.sendTask('pools.log');
    const lines = (): Record<string, unknown>[] =>
      worker
        .output()
        .split('\n')
        .filter((line) => line.startsWith('{') && line.endsWith('}'))
        .map((line) => JSON.parse(line) as Record<string, unknown>);
    await until('the printed line', () => lines().some(({ message }) => message === 'from print'));
    const common = { task_id: id, task_name: 'pools.log', correlation_id: id };
    expect(lines()).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ ...common, message: 'from the logger', more: 1 }),
        expect.objectContaining({
          ...common,
          message: 'with an error',
          error: expect.stringMatching(/^Error: the cause\n/),
        }),
        expect.objectContaining({ ...common, message: 'from print' }),
      ]),
    );
  },
);

test.each(['async', 'prefork', 'threads'])(
  "a task can print after the worker's stdout and stderr were closed (pool %s)",
  async (pool) => {
    const broker = server.freshDb();
    const client = autoClose(new Celeriac('client', { broker_url: broker, result_backend: broker }));
    const worker = await startWorker({ broker }, { app: PRINTING, args: ['-P', pool, '-c', '1'] });
    worker.child.stdout?.destroy();
    worker.child.stderr?.destroy();
    const result = await client.sendTask('printing.write', { args: ['text\n'] });
    expect(typeof (await result.get({ timeout: 60 }))).toBe('boolean');
  },
);
