/** A job's checkpoints, and the values that Python sends it with `celeriac.send_to_job`, while Redis is at `maxmemory`. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { STANDARD_KEYS } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const [broker, results] = [useRedis(), useRedis()];
const keys = new BrokerKeys();

async function waitingJob(brokerUrl: string, resultBackend: string) {
  const open = (): Celeriac => {
    const app = autoClose(new Celeriac('values', { brokerUrl, resultBackend }));
    app.configure({ logger: keepingLogger([]) });
    app.task('refund', { bind: true, job: true }, (task) => task.waitFor('approval'));
    return app;
  };
  const [app, worker] = [open(), testWorker(open())];
  const manager = autoClose(new JobManager(app));
  await worker.start();
  const id = await manager.createJob('refund');
  const [queues, backend] = [testPort(brokerUrl), testPort(resultBackend)];
  const parked = (count: number): Promise<void> =>
    until(`${count} parked`, async () => (await queues.command('ZCARD', keys.parked('celery'))) === count);
  await parked(1);
  const limit = (bytes: number): Promise<unknown> => backend.command('CONFIG', 'SET', 'maxmemory', bytes);
  onCleanup(() => limit(0));
  const approve = (options = {}) => app.sendTask('celeriac.send_to_job', { args: [id, 'approval', true], ...options });
  return { app, job: app.asyncResult(id), queues, parked, limit, approve };
}

test('a value reaches its job once a full result server has room again', async () => {
  const { job, parked, limit, approve } = await waitingJob(broker.freshDb(), results.freshDb());
  await limit(1);
  await approve();
  await parked(2);
  await limit(0);
  expect(await job.get({ timeout: 60 })).toBe(true);
});

test('a value is not given up while the result server is full, however often it was tried', async () => {
  const { queues, parked, limit, approve } = await waitingJob(broker.freshDb(), results.freshDb());
  await limit(1);
  const sending = await approve({ retries: 125 });
  await parked(2);
  await limit(0);
  await until('its state', async () => (await sending.state()) === 'RETRY');
  expect(((await queues.command('HVALS', keys.unacked)) as string[]).join()).toMatch(/"retries": ?125/u);
});

test('a value that was queued before the only server became full reaches its job', async () => {
  const url = broker.freshDb();
  const { app, job, limit, approve } = await waitingJob(url, url);
  const replied = { reply: true, limit: 1, timeout: 60 };
  await app.control.cancelConsumer('celery', replied);
  await approve();
  await limit(1);
  await app.control.addConsumer('celery');
  // `get` would subscribe, which a full Redis 8.8 refuses.
  await until('the end of the job', () => job.ready());
  expect(await job.meta()).toMatchObject({ status: 'SUCCESS', result: true });
});

test.each([
  ['save', { row: 3 }],
  ['clear', null],
] as const)('a checkpoint that Redis has refused does not undo a later %s', async (action, expected) => {
  const url = broker.freshDb();
  const [app, redis] = [autoClose(new Celeriac('rows', { brokerUrl: url, resultBackend: url })), testPort(url)];
  app.configure({ logger: keepingLogger([]) });
  const limit = (bytes: number): Promise<unknown> => redis.command('CONFIG', 'SET', 'maxmemory', bytes);
  onCleanup(() => limit(0));
  const rows = app.task('rows', { bind: true, job: true }, async ({ checkpoint, request }) => {
    const stored = (): Promise<unknown> => redis.command('GET', STANDARD_KEYS.checkpoint(request.id));
    await limit(1);
    await checkpoint.save({ row: 1 });
    const first = await stored();
    // Only the later write fits the overdraft.
    const earlier = checkpoint.save({ row: 2, skipped: 'x'.repeat(2_000_000) });
    const later = action === 'save' ? checkpoint.save({ row: 3 }) : checkpoint.clear();
    await until('the later write', async () => (await stored()) !== first);
    await limit(0);
    await Promise.all([earlier, later]);
    const loaded = await checkpoint.load<{ row: number }>();
    return loaded && { row: loaded.row };
  });
  await testWorker(app).start();
  expect(await (await rows.delay()).get({ timeout: 60 })).toEqual(expected);
});
