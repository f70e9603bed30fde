/** The API on a Redis that has reached `maxmemory`, or refuses writes as a replica. */
import { beforeAll, expect, test } from '@jest/globals';
import { OPERATIONS } from '../../../src/manager/api/operations/operations.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testConnection } from '../backend/harness.ts';

let url: string;
let api: JobApi;
let worker: RunningWorker;
let [failedId, jobId, workerId] = ['', '', ''];

beforeAll(async () => {
  url = `${(await startServer()).url}/0`;
  api = await startJobApi(url);
  worker = await startWorker({ broker: url }, { args: ['-E', '--without-mingle'] });
  const { app, manager } = api;
  failedId = (await app.sendTask('tasks.add', { kwargs: { unknown: 1 } })).id;
  await until('the failure to be kept', async () => (await app.history.get(failedId))?.state === 'FAILURE');
  await until('the worker to be recorded', async () => {
    workerId = (await app.history.past()).workers[0]?.id ?? '';
    return workerId !== '';
  });
  jobId = await manager.createJob('tasks.add', { args: [1, 2], queue: 'unserved' });
  await app.sendTask('tasks.add', { queue: 'password:reset' });
  // The job's index entry is stale from here on, and cannot be corrected.
  await app.broker.transaction([
    ['SET', `celery-task-meta-${jobId}`, '{"status": "SUCCESS", "result": 3}'],
    ['CONFIG', 'SET', 'maxmemory', 1],
  ]);
});

test('every view loads, also from a manager that starts while Redis is full', async () => {
  const idFor = (path: string): string =>
    path.startsWith('/jobs') ? jobId : path.includes('/queues/') ? 'unserved' : failedId;
  const paths = OPERATIONS.filter(({ method, id }) => method === 'get' && id !== 'streamJob').map(({ path }) =>
    path
      .replace('{id}', path.startsWith('/history/workers/') ? encodeURIComponent(workerId) : idFor(path))
      .replace(/\/step-\w+$/u, '$&?name=approval'),
  );
  const answers = [api, await startJobApi(url)].flatMap((manager) =>
    [...paths, '/jobs?status=pending', '/jobs?waits_for=value'].map(async (path) => {
      const { status, text } = await manager.ask(keyOf('root'), 'GET', path);
      return status === 200 ? [] : [`${path}: ${text}`];
    }),
  );
  expect((await Promise.all(answers)).flat()).toEqual([]);
});

test("a viewer's metrics stay well-formed if a queue's name looks like a secret", async () => {
  const { text } = await api.ask(keyOf('vera'), 'GET', '/metrics');
  expect(text).toContain('\nceleriac_queue_length{queue="password:reset"} 1\n');
});

test('the length of a queue without workers leaves the metrics once the queue is empty', async () => {
  await api.app.broker.command('DEL', 'password:reset');
  expect((await api.ask(keyOf('vera'), 'GET', '/metrics')).text).not.toContain('length{queue="password:reset"}');
});

test('the full Redis is dated from when it was first seen', async () => {
  const beforeMs = Date.now();
  const [first] = (await api.ask(keyOf('vera'), 'GET', '/cluster/warnings')).body['warnings'] as [{ since: string }];
  expect(first).toMatchObject({ kind: 'redis-full', since_is_first_seen: true });
  expect(Date.parse(first.since)).toBeLessThan(beforeMs);
});

test('a change that needs memory is refused with the cause', async () => {
  const { body } = await api.ask(keyOf('root'), 'POST', '/jobs', { task_name: 'tasks.add', args: [1, 2] });
  expect(body).toMatchObject({ status: 503, detail: expect.stringContaining('Redis is out of memory') });
});

test('a worker that leaves is still noticed', async () => {
  await worker.stop();
  await until('the roster to have it', async () => (await api.app.history.past()).workers[0]?.status === 'stopped');
});

test('a Redis that has become a replica is named as one, until it is a master again', async () => {
  const [master, server] = await Promise.all([startServer(), startServer()]);
  const admin = testConnection(server.url);
  await admin.command('REPLICAOF', '127.0.0.1', new URL(master.url).port);
  const onlyBroker = await startJobApi(server.url, { resultBackend: master.url });
  const both = await startJobApi(server.url);
  const says = (manager: JobApi, text: RegExp) =>
    until(`the answer ${text.source}`, async () => {
      const { body } = await manager.ask(keyOf('vera'), 'GET', '/cluster/warnings');
      const warnings = body['warnings'] as { kind: string; severity: string }[] | undefined;
      const incidents = warnings?.flatMap(({ kind, severity }) => (severity === 'info' ? [] : `${severity} ${kind}`));
      return text.test(incidents?.join() ?? String(body['detail']));
    });
  await Promise.all([
    says(onlyBroker, /^critical redis-refuses-writes$/u),
    says(both, /^Redis is a read-only replica/u),
  ]);
  await admin.command('REPLICAOF', 'NO', 'ONE');
  await says(onlyBroker, /^warning no-workers$/u);
});
