/** Which tasks may be used to create or restart a job. */
import { beforeAll, expect, test } from '@jest/globals';
import type { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const [alice, root] = [keyOf('alice'), keyOf('root')];

const redis = useRedis();
let url: string;
let api: JobApi;

function setUp(app: Celeriac): void {
  app.task('t.quick', () => 'done');
  app.task('t.other', () => 'done');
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

test("only admins can run Celery's built-in tasks, unless celeriac_manager_tasks lists them", async () => {
  const body = { task_name: 'celery.backend_cleanup' };
  const open = await startJobApi(url, {}, setUp);
  const named = await startJobApi(url, { celeriacManagerTasks: ['celery.b*'] }, setUp);
  const statuses = await Promise.all(
    [open, named].flatMap((each) =>
      [alice, root].map(async (caller) => (await each.ask(caller, 'POST', '/jobs', body)).status),
    ),
  );
  expect(statuses).toEqual([403, 201, 201, 201]);
});
