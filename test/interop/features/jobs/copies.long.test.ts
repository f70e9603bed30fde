/** Copies of a job's message beside Python, and beside the workers of release 1.3.0. */
import { beforeEach, expect, test } from '@jest/globals';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { python, startWorker, type RunningWorker } from '../../../support/processes.ts';
import { releasedCheckout, whyNotReleased } from '../../../support/released.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/cycles.mjs');
const RELEASE = 'd65e2d8';
const ID = 'job';
let broker: string;
let app: Celeriac;
let manager: JobManager;

beforeEach(() => {
  broker = server.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  manager = autoClose(new JobManager(app));
});

const did = () => app.broker.command('LRANGE', 'did', 0, -1);
const waitsIn = (month: number) =>
  until(`month ${month}`, async () => (await manager.findJob(ID))?.waiting?.steps[0]?.name === `end of ${month}`);
const endMonth = (month: number) => manager.sendToJob(ID, `end of ${month}`, true);
const drop = (worker: RunningWorker) => until('the drop', () => worker.output().includes(`[${ID}] was sent twice`));
const drained = () => until('no message', async () => (await app.broker.command('EXISTS', 'celery', 'unacked')) === 0);

test('a chain that Python sends again does not repeat the job in it, which has replaced itself', async () => {
  const worker = await startWorker({ broker }, { app: module });
  const sendChain = () =>
    python(
      { broker },
      `
steps = [('cycles.note', 'before'), ('cycles.bill', 0), ('cycles.note', 'after')]
first, job, last = (app.signature(name, (arg,), immutable=True) for name, arg in steps)
(first.set(task_id='first') | job.set(task_id='${ID}') | last.set(task_id='last')).apply_async()
print('null')`,
    );
  await sendChain();
  await waitsIn(0);
  await endMonth(0);
  await waitsIn(1);
  await sendChain();
  await drop(worker);
  await endMonth(1);
  await waitsIn(2);
  await endMonth(2);
  await app.asyncResult('last').get({ timeout: 60 });
  await drained();
  expect(await did()).toEqual(['before', 'bill 0', 'bill 1', 'before', 'bill 2', 'after']);
});

((await whyNotReleased(RELEASE)) === undefined ? test : test.skip)(
  'a waiting job of 1.3.0 is protected from its next run on, and goes on after a rollback',
  async () => {
    const checkout = await releasedCheckout(RELEASE);
    // There, `celeriac` is the released package.
    const released = { checkout, app: join(checkout, 'cycles.mjs') };
    copyFileSync(module, released.app);
    const send = () => app.sendTask('cycles.bill', { args: [0], taskId: ID });
    const old = await startWorker({ broker }, released);
    await send();
    await waitsIn(0);
    await old.stop();

    const current = await startWorker({ broker }, { app: module });
    await endMonth(0);
    await waitsIn(1);
    await send();
    await drop(current);
    await current.stop();

    await startWorker({ broker }, released);
    await endMonth(1);
    await waitsIn(2);
    await endMonth(2);
    expect([await app.asyncResult(ID).get({ timeout: 60 }), await did()]).toEqual([2, ['bill 0', 'bill 1', 'bill 2']]);
  },
);
