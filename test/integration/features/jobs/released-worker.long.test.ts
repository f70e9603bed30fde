/** A job that 1.4.6 has suspended in `task.step(name, signature)`, after its code has changed to `task.call`. */
import { expect } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { FORMAT_15, releasedCheckout, testWithRelease } from '../../../support/released.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/calls.mjs');

testWithRelease(
  'the job finishes with the result of the child that 1.4.6 has sent',
  async () => {
    const checkout = await releasedCheckout(FORMAT_15);
    // There, `celeriac` is the released package.
    const oldModule = join(checkout, 'calls.mjs');
    writeFileSync(oldModule, readFileSync(module, 'utf8').replaceAll('task.call(', 'task.step('));
    const broker = server.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const manager = autoClose(new JobManager(app));

    const old = await startWorker({ broker }, { checkout, app: oldModule, args: ['-Q', 'celery'] });
    const id = await manager.createJob('parent', { args: ['slow', { queue: 'children' }] });
    await until('the suspension', async () => (await manager.getJob(id)).waiting != null);
    await old.stop();

    await app.broker.command('SET', 'go:slow', '1');
    await startWorker({ broker }, { app: module, args: ['-Q', 'celery,children'] });
    expect(await app.asyncResult(id).get()).toBe('slow');
    expect(await app.broker.command('LRANGE', 'did', 0, -1)).toEqual(['parent runs', 'slow for all', 'parent runs']);
  },
  240_000,
);
