/** If Redis refuses the keys of a job or its progress, the task goes on, and the log says what is missing. */
import { beforeEach, expect, test } from '@jest/globals';
import type { Settings } from '../../../../src/config/config.ts';
import { STANDARD_KEYS } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
let admin: RedisPort;
let url: string;
let lines: string[];

beforeEach(async () => {
  const adminUrl = server.freshDb();
  admin = testPort(adminUrl);
  await admin.command('ACL', 'SETUSER', 'jobs', 'reset', 'on', '>secret', '~*', '&*', '+@all');
  url = adminUrl.replace('//', '//jobs:secret@');
  lines = [];
});

function open(settings: Settings = {}): Celeriac {
  const app = autoClose(new Celeriac('jobs', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger(lines) });
  return app;
}

const denyCheckpoints = (): Promise<unknown> =>
  admin.command('ACL', 'SETUSER', 'jobs', 'resetkeys', '~celer*', '~_kombu*', '~unacked*', '~job*', '~*.pidbox*');
const logged = (line: string): Promise<void> => until(line, () => lines.some((each) => each.includes(line)));

test('a job is retried although its keys cannot be kept for longer', async () => {
  const app = open();
  const job = app.task('job', { bind: true, job: true }, async (task) => {
    if (task.request.retries > 0) return 'retried';
    await task.checkpoint.save({ next: 1 });
    await denyCheckpoints();
    throw task.retry({ countdown: 0 });
  });
  await testWorker(app).start();
  const result = await job.delay();
  expect(await result.get({ timeout: 60 })).toBe('retried');
  await logged(`WARNING Job ${result.id} may expire before its next attempt`);
  await logged(`WARNING the steps of task ${result.id} may expire before its next attempt`);
  await logged(`ERROR Job ${result.id}: its final state could not be recorded`);
});

test('a task succeeds although its steps cannot be deleted', async () => {
  const app = open();
  const steps = app.task('steps', { bind: true }, async (task) => {
    const value = await task.step('first', () => 7);
    await denyCheckpoints();
    return value;
  });
  await testWorker(app).start();
  const result = await steps.delay();
  expect(await result.get({ timeout: 60 })).toBe(7);
  await logged(`WARNING the checkpoint of task ${result.id} was not deleted`);
});

test("a task fails with its own error although a failed step's call cannot be forgotten", async () => {
  const app = open();
  const child = app.task('child', () => Promise.reject(new Error('declined')));
  const parent = app.task('parent', { bind: true }, async (task) => {
    await task.call('call', child.s()).catch(async (error: unknown) => {
      if (String(error).includes('declined')) await denyCheckpoints();
      throw error;
    });
  });
  await testWorker(app).start();
  await expect((await parent.delay()).get({ timeout: 60 })).rejects.toThrow('declined');
  await logged('the next run may throw the errors of failed steps again');
});

test('a retried task can replace itself although the steps of earlier runs cannot be deleted', async () => {
  const app = open();
  const heir = app.task('heir', () => 'replaced');
  app.task('first', { bind: true }, (task) => task.replace(heir.s()));
  await denyCheckpoints();
  await testWorker(app).start();
  expect(await (await app.sendTask('first', { retries: 1 })).get({ timeout: 60 })).toBe('replaced');
  await logged('the steps of earlier runs were not deleted');
});

test.each([
  ['may not read checkpoints', {}],
  ['has no result backend', { resultBackend: null }],
])('a task that %s can retry with other arguments again and again', async (_name, settings) => {
  const app = open(settings);
  const pages: number[] = [];
  const pager = app.task('pager', { bind: true }, (task, page: number) => {
    pages.push(page);
    if (page < 3) throw task.retry({ args: [page + 1], countdown: 0 });
  });
  await denyCheckpoints();
  await testWorker(app).start();
  await pager.delay(0);
  await until('the last page', () => pages.includes(3));
  expect(pages).toEqual([0, 1, 2, 3]);
});

test('a task is rescheduled although its keys cannot be kept for longer', async () => {
  const app = open();
  const later = app.task('later', () => 1);
  await testWorker(app).start();
  const { id } = await later.applyAsync({ countdown: 600 });
  await until('it to be parked', () => admin.command('EXISTS', 'celeriac:parked:celery'));
  await denyCheckpoints();
  const eta = new Date(Date.now() + 3_600_000);
  expect(await app.control.reschedule(id, { eta, queue: 'celery' })).toEqual({ queue: 'celery', isPaused: false, eta });
  await logged(`WARNING Task ${id} was rescheduled, but its steps and job record may expire before it starts`);
});

test('a failed task runs again for an application that has no access to checkpoints', async () => {
  const app = open();
  let runs = 0;
  const flaky = app.task('flaky', () => ((runs += 1) === 1 ? Promise.reject(new Error('declined')) : 'paid'));
  await denyCheckpoints();
  await testWorker(app).start();
  const { id } = await flaky.delay();
  await expect(app.asyncResult(id).get({ timeout: 60 })).rejects.toThrow('declined');
  await app.history.rerun(id);
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe('paid');
});

test('a job runs to its end although another program has overwritten its record', async () => {
  const app = open();
  const job = app.task('job', { bind: true, job: true }, async (task) => {
    await admin.command('SET', `celeriac:job:${task.request.id}`, 'foreign');
    if (task.request.retries === 0) throw task.retry({ countdown: 0 });
    return 'done';
  });
  await testWorker(app).start();
  const result = await job.delay();
  expect(await result.get({ timeout: 60 })).toBe('done');
  await logged(`ERROR Job ${result.id}: its state could not be recorded`);
});

test('a job can be read although another program has overwritten its steps', async () => {
  const manager = autoClose(new JobManager(open()));
  const id = await manager.createJob('job');
  await admin.command('SET', `celeriac:job-results:${id}`, 'foreign');
  const { status, steps } = await manager.getJob(id);
  expect([status, steps]).toEqual(['pending', []]);
});

test('a worker warns if it cannot remove expired jobs from the index', async () => {
  const app = open({ celeriacJobMetaExpires: 1 });
  const job = app.task('job', { job: true }, () => 1);
  await testWorker(app).start();
  await (await job.delay()).get({ timeout: 60 });
  await admin.command('SET', STANDARD_KEYS.index('all'), 'foreign');
  await logged('WARNING Expired jobs could not be removed from the index');
});
