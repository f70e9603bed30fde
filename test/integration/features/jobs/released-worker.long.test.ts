/** A worker of 1.1.0 and a current one take turns on the queue of a task that waits for a child. */
import { expect, test } from '@jest/globals';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { releasedCheckout, whyNotReleased } from '../../../support/released.ts';
import { makeDue } from '../../../support/time-passes.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/calls.mjs');
const RELEASE = 'ffc54dd';

((await whyNotReleased(RELEASE)) === undefined ? test : test.skip)(
  'both versions continue what the other has left waiting, and send the child once',
  async () => {
    const checkout = await releasedCheckout(RELEASE);
    // There, `celeriac` is the released package.
    const oldModule = join(checkout, 'calls.mjs');
    copyFileSync(module, oldModule);
    const broker = server.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const manager = autoClose(new JobManager(app));
    const startNew = (queues: string) => startWorker({ broker }, { app: module, args: ['-Q', queues] });

    const first = await startNew('celery');
    const id = await manager.createJob('parent', { args: ['slow', { queue: 'children' }] });
    await until('the suspension', async () => (await manager.getJob(id)).waiting != null);
    const old = await startWorker({ broker }, { checkout, app: oldModule, args: ['-n', 'old@%h'] });
    await first.stop();
    await makeDue(app.broker);
    await until('a poll by the old worker', () => old.output().includes('(snoozed)'));
    await old.stop();

    await app.broker.command('SET', 'go:slow', '1');
    expect(await app.broker.command('LLEN', 'children')).toBe(1);
    await startNew('celery,children');
    expect(await app.asyncResult(id).get()).toBe('slow');
  },
  240_000,
);
