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

test.each([
  [{ days: -1 }, 'days must be a non-negative number'],
  [{ statuses: ['running'] }, 'statuses must be one or more of'],
  [{ statuses: 'failed' }, 'statuses must be one or more of'],
])('the cleanup rejects %j', async (kwargs, message) => {
  await expect(cleanUp(kwargs)).rejects.toThrow(message);
});
