/** The built-in task `celery.cleanup_completed_jobs`. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
let app: Celeriac;
let manager: JobManager;
let charges = 0;
/** How many further runs of a step fail, by its name. */
const failures = { card: 0, check: 0 };

beforeAll(async () => {
  const url = server.freshDb();
  app = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  app.task('work', { bind: true }, (task, fails: boolean) => {
    task.log.debug('starting');
    if (!fails) return;
    task.log.error('giving up', { error: new Error('declined') });
    throw new Error('declined');
  });
  const failIfAsked = (step: keyof typeof failures): void => {
    if (failures[step] === 0) return;
    failures[step] -= 1;
    throw new Error('not yet');
  };
  const charge = app.task('charge', { bind: true, job: true }, async (task) => {
    await task.step('card', () => {
      failIfAsked('card');
      charges += 1;
    });
    await task.step('check', () => failIfAsked('check'));
    return task.waitFor('answer');
  });
  app.task('order', { bind: true, job: true }, (task) => task.call('charge', charge.s()));
  manager = autoClose(new JobManager(app));
  await testWorker(app).start();
});

const cleanUp = async (kwargs: Record<string, unknown>): Promise<unknown> =>
  (await app.sendTask('celery.cleanup_completed_jobs', { kwargs })).get({ timeout: 60 });
const statuses = async (): Promise<string[]> => (await manager.listJobs()).jobs.map(({ status }) => status).sort();

test('the cleanup deletes only the jobs that have the given statuses and age, with their logs', async () => {
  await manager.createJob('work', { args: [false] });
  const failed = await manager.createJob('work', { args: [true] });
  await manager.cancelJob(await manager.createJob('work', { args: [false], queue: 'idle' }));
  await manager.createJob('work', { args: [false], queue: 'idle' });
  const all = { cancelled: 1, completed: 1, failed: 1, pending: 1 };
  await until('the jobs to end', async () => {
    const counts = await manager.countJobs();
    return Object.keys(all).every((status) => counts[status] === 1);
  });
  expect(await manager.getJobLogs(failed)).toMatchObject([
    { level: 'DEBUG', message: 'starting' },
    { level: 'ERROR', message: 'giving up' },
  ]);

  expect(await cleanUp({ statuses: ['completed', 'failed'] })).toEqual({ cleaned: 0 });
  expect(await cleanUp({ days: 0 })).toEqual({ cleaned: 1 });
  expect(await statuses()).toEqual(['cancelled', 'failed', 'pending']);
  // A cancelled job has not ended while its message is still queued.
  expect(await cleanUp({ days: 0, statuses: ['failed', 'cancelled'] })).toEqual({ cleaned: 1 });
  expect(await statuses()).toEqual(['cancelled', 'pending']);
  expect(await app.broker.command('KEYS', `job:*${failed}`)).toEqual([]);
});

const is = (id: string, status: string) =>
  until(`${id} to be ${status}`, async () => (await manager.findJob(id))?.status === status);
const waits = (id: string) => until(`${id} to wait`, async () => (await manager.findJob(id))?.waiting);
const childOf = async (id: string) => (await manager.getJob(id)).steps?.[0]?.taskId as string;
const cleanUpAll = (...names: string[]) => cleanUp({ days: 0, statuses: names });

test('the cleanup spares the child of a paused job until the job has taken its result, among many kept jobs', async () => {
  const others = Array.from({ length: 1000 }, (_, i) => `other-${i}`);
  await app.broker.command('ZADD', 'celeriac:jobs:kept', ...others.flatMap((id, i) => [Date.now() - 500 + i, id]));
  charges = 0;
  const id = await manager.createJob('order');
  await waits(id);
  const child = await childOf(id);
  await waits(child);
  await manager.pauseJob(id);
  await until('the pause', async () => (await manager.getJob(id)).state === 'PAUSED');
  await manager.sendToJob(child, 'answer', 'paid');
  await Promise.all([is(child, 'completed'), is(await manager.createJob('work', { args: [false] }), 'completed')]);

  expect(await cleanUpAll('completed')).toEqual({ cleaned: 1 });
  const next = await manager.resumeJob(id);
  expect([await app.asyncResult(next).get({ timeout: 60 }), charges]).toEqual(['paid', 1]);
  await until('the cleanup of all', async () => {
    await cleanUpAll('completed');
    return (await Promise.all([id, next, child].map((each) => manager.findJob(each)))).every((job) => job === null);
  });
});

test('the cleanup spares each job that has continued the child of a failed job', async () => {
  charges = 0;
  failures.check = 2;
  const id = await manager.createJob('order');
  await is(id, 'failed');
  const child = await childOf(id);
  await is(child, 'failed');
  const second = await manager.resumeJob(child);
  await is(second, 'failed');
  const third = await manager.resumeJob(second);
  await waits(third);
  await manager.sendToJob(third, 'answer', 'paid');
  await is(third, 'completed');

  expect(await cleanUpAll('completed')).toEqual({ cleaned: 0 });
  expect([await app.asyncResult(await manager.resumeJob(id)).get({ timeout: 60 }), charges]).toEqual(['paid', 1]);
});

test('the cleanup spares a former id until its successor has ended', async () => {
  failures.card = 1;
  const id = await manager.createJob('charge');
  await is(id, 'failed');
  const next = await manager.resumeJob(id);
  await waits(next);
  await cleanUpAll('failed');
  expect(await manager.sendToJob(id, 'answer', 'paid')).toMatchObject({ jobId: next });
  await is(next, 'completed');
  await cleanUpAll('failed', 'completed');
  expect(await manager.findJob(id)).toBeNull();
});

test('one cleanup deletes a failed job together with its failed successors', async () => {
  failures.card = 3;
  const ids = [await manager.createJob('charge')];
  for (const id of ids) {
    await is(id, 'failed');
    await until('its end', () => app.broker.command('HGET', `celeriac:job:${id}`, 'ended_at'));
    if (ids.length < 3) ids.push(await manager.resumeJob(id));
  }
  await cleanUpAll('failed');
  expect(await Promise.all(ids.map((id) => manager.findJob(id)))).toEqual([null, null, null]);
});

test.each([
  [{ days: -1 }, 'days must be a non-negative number'],
  [{ statuses: ['running'] }, 'statuses must be one or more of'],
  [{ statuses: 'failed' }, 'statuses must be one or more of'],
])('the cleanup rejects %j', async (kwargs, message) => {
  await expect(cleanUp(kwargs)).rejects.toThrow(message);
});
