/** Which tasks may be used to create or restart a job. */
import { beforeAll, expect, test } from '@jest/globals';
import { pythonUuid, type Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, tokenOf, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const [alice, root] = [keyOf('alice'), keyOf('root')];

const redis = useRedis();
let url: string;
let api: JobApi;

function setUp(app: Celeriac): void {
  app.task('t.quick', () => 'done');
  app.task('t.other', () => 'done');
  app.task('t.fails', () => Promise.reject(new Error('declined')));
}

beforeAll(async () => {
  url = redis.freshDb();
  api = await startJobApi(url, { celeriacManagerTasks: ['t.q*'] }, setUp);
  autoClose(await startTestWorker(api.app, { concurrency: 1 }));
});

test('celeriac_manager_tasks restricts restarts as well as new jobs', async () => {
  expect((await api.ask(alice, 'POST', '/jobs', { task_name: 't.quick' })).status).toBe(201);
  expect((await api.ask(alice, 'POST', '/jobs', { task_name: 't.other' })).status).toBe(403);
  const id = await api.manager.createJob('t.other', { userId: 'alice' });
  await until('it to end', async () => (await api.ask(alice, 'GET', `/jobs/${id}`)).body['status'] === 'completed');
  expect((await api.ask(alice, 'POST', `/jobs/${id}/restart`)).status).toBe(403);
  expect((await api.ask(root, 'POST', `/jobs/${id}/restart`)).status).toBe(403);
});

test("only admins can run Celery's built-in tasks, unless celeriac_manager_user_tasks lists them", async () => {
  const body = { task_name: 'celery.backend_cleanup' };
  const open = await startJobApi(url, {}, setUp);
  const named = await startJobApi(url, { celeriacManagerUserTasks: ['celery.b*'] }, setUp);
  const statuses = await Promise.all(
    [open, named].flatMap((each) =>
      [alice, root].map(async (caller) => (await each.ask(caller, 'POST', '/jobs', body)).status),
    ),
  );
  expect(statuses).toEqual([403, 201, 201, 201]);
});

test('by default a user can create no job, but can restart and resume their own', async () => {
  const plain = await startJobApi(url, { celeriacManagerUserTasks: undefined }, setUp);
  const refused = await plain.ask(alice, 'POST', '/jobs', { task_name: 't.quick' });
  expect([refused.status, refused.body['detail']]).toEqual([
    403,
    expect.stringContaining('celeriac_manager_user_tasks'),
  ]);
  const id = await plain.create(root, { task_name: 't.quick', user_id: 'alice' });
  await until('it to end', async () => (await plain.manager.getJob(id)).status === 'completed');
  expect((await plain.ask(alice, 'POST', `/jobs/${id}/restart`)).status).toBe(200);
  const failed = await plain.manager.createJob('t.fails', { userId: 'alice' });
  await until('it to fail', async () => (await plain.manager.getJob(failed)).status === 'failed');
  expect((await plain.ask(alice, 'POST', `/jobs/${failed}/resume`)).status).toBe(200);
});

test('a user can create only the tasks that both lists have', async () => {
  const settings = { celeriacManagerTasks: ['t.*'], celeriacManagerUserTasks: ['t.quick', 'u.*'] };
  const listed = await startJobApi(url, settings, setUp);
  const statuses = ['t.quick', 't.other', 'u.other'].map(
    async (name) => (await listed.ask(alice, 'POST', '/jobs', { task_name: name })).status,
  );
  expect(await Promise.all(statuses)).toEqual([201, 403, 403]);
});

test.each([
  ['userId', '6f1c2a3e-9b7d-4c55-8e21-0a4b5c6d7e8f'],
  ['metadata', '7f1c2a3e-9b7d-4c55-8e21-0a4b5c6d7e8f'],
])('a user who is given as a UUID in %s owns the job, and the job that resumes it', async (option, user) => {
  const uuid = pythonUuid(user);
  const options = option === 'userId' ? { userId: uuid as never } : { metadata: { user_id: uuid } };
  const id = await api.manager.createJob('t.fails', options);
  await until('it to fail', async () => (await api.manager.getJob(id)).status === 'failed');
  const next = await api.manager.resumeJob(id);
  await until('it to fail again', async () => (await api.manager.getJob(next)).status === 'failed');
  const { body } = await api.ask(await tokenOf(user), 'GET', '/jobs');
  expect(body['jobs']).toMatchObject([next, id].map((each) => ({ job_id: each, user_id: user })));
});
