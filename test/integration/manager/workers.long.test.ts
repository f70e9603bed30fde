/** How the job manager discovers live workers and their registered tasks. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { backlogName } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const alice = keyOf('alice');

const redis = useRedis();
let url: string;
let api: JobApi;

beforeAll(async () => {
  url = redis.freshDb();
  api = await startJobApi(url);
});

test('a job for a task that no live worker knows is created with a warning, or rejected in strict mode', async () => {
  const create = async (task_name: string, strict?: boolean, queue?: string) =>
    api.ask(alice, 'POST', '/jobs', { task_name, strict, queue });
  expect((await create('tasks.add')).body['warnings']).toEqual(['no worker is online to run tasks.add']);
  expect((await create('tasks.add', true)).status).toBe(400);
  expect((await api.ask({}, 'GET', '/health-check/celery')).status).toBe(503);
  const worker = await startWorker({ broker: url });
  // The worker has just started, so the manager has not queried its tasks yet.
  expect((await create('tasks.add', true)).status).toBe(201);
  const warning = 'no running worker knows the task tasks.ad; did you mean tasks.add?';
  await until('its tasks to be known', async () => String((await create('tasks.ad')).body['warnings']) === warning);
  expect((await create('tasks.add')).body['warnings']).toEqual([]);
  expect(await create('tasks.ad', true)).toMatchObject({ status: 400, body: { detail: warning } });
  // A suspended worker is worse than a CPU-bound one: it replies to nothing.
  await worker.kill('SIGSTOP');
  const fresh = await startJobApi(url);
  expect(await fresh.ask({}, 'GET', '/health-check/celery')).toMatchObject({ status: 200, body: { workers: ['***'] } });
  expect((await fresh.ask(alice, 'GET', '/workers')).body['workers']).toEqual([expect.stringMatching(/^node@/u)]);
  // The worker's tasks are unknown, so the name cannot be rejected.
  expect((await fresh.ask(alice, 'POST', '/jobs', { task_name: 'tasks.ad', strict: true })).status).toBe(201);
  await worker.kill('SIGCONT');
  await fresh.stop();

  // Replace the worker with one that has the same name but different tasks.
  await until('it to answer', async () => (await create('limits.none', true)).status === 400);
  await worker.kill();
  expect((await create('limits.none', true, 'new')).status).toBe(403);
  const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'limits.mjs');
  await startWorker({ broker: url }, { app, args: ['-Q', 'celery,new'] });
  expect((await create('limits.none', true, 'new')).status).toBe(201);
  expect((await create('limits.none', true)).status).toBe(201);
});

test('the manager accepts jobs for registered task names that contain spaces, with or without a rate limit', async () => {
  const own = redis.freshDb();
  const app = autoClose(new Celeriac('reports', { brokerUrl: own, resultBackend: own }));
  app.task('send report', () => null);
  app.task('send reminder', { rateLimit: '10/m' }, () => null);
  autoClose(await startTestWorker(app));
  const manager = await startJobApi(own);
  const create = (task_name: string) => manager.ask(alice, 'POST', '/jobs', { task_name, strict: true });
  await until('its tasks to be known', async () => /no running worker knows/u.test((await create('other')).text));
  const answers = await Promise.all(['send report', 'send reminder', 'send'].map(create));
  expect(answers.map(({ status }) => status)).toEqual([201, 201, 400]);
});

test('canceling a queue succeeds only if the worker confirms it', async () => {
  await startWorker({ broker: url }, { args: ['-n', 'mailer@h', '-Q', 'mails'] });
  const cancel = (queue: string) => api.ask(keyOf('root'), 'POST', '/cluster/workers/mailer@h/cancel-queue', { queue });
  expect(await cancel(backlogName('mails'))).toMatchObject({
    status: 400,
    body: { detail: expect.stringMatching(/^mailer@h refused to cancel the queue: .* is not a queue/u) },
  });
  expect((await cancel('mails')).body).toEqual({ message: 'mailer@h no longer consumes mails.' });
});
