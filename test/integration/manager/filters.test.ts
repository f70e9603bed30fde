/** An empty, unknown or repeated filter never selects everything. */
import { beforeAll, expect, test } from '@jest/globals';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();
let api: JobApi;

beforeAll(async () => {
  api = await startJobApi(redis.freshDb(), {}, (app) => {
    app.task('t.fail', () => Promise.reject(new Error('declined')));
  });
  autoClose(await startTestWorker(api.app, { hostname: 'one@test' }));
});

test.each<[string, string, unknown?]>([
  ['GET', '/jobs?user_id='],
  ['GET', '/jobs?userId=ann'],
  ['GET', '/jobs?status=failed&status=paused'],
  ['GET', '/history/tasks?id='],
  ['GET', '/history/tasks?min_runtime='],
  ['GET', '/history/error-groups?name=a&name=b'],
  ['GET', '/history/suggestions?search='],
  ['GET', '/statistics/tasks?name='],
  ['GET', '/statistics/queues?queue='],
  ['GET', '/waiting?queue='],
  ['GET', '/dead-letters?queue='],
  ['GET', '/schedules?search='],
  ['GET', '/cluster/workers?name='],
  ['POST', '/history/rerun', {}],
  ['POST', '/history/rerun', { ids: [] }],
  ['POST', '/history/rerun', { filter: { name: '' } }],
  ['POST', '/history/rerun?name=t.other', { filter: {} }],
  ['POST', '/history/revoke', { filter: { task: 't.other' } }],
  ['POST', '/history/revoke', { filter: { min_runtime: null } }],
  ['POST', '/dead-letters/discard', { ids: [] }],
  ['POST', '/cluster/queues/celery/purge?name=t.other'],
  ['POST', '/cluster/enable-events', { workers: [] }],
  ['POST', '/cluster/enable-events?workers=other@test'],
])('%s %s is refused', async (...[method, path, body]) => {
  expect((await api.ask(keyOf('root'), method, path, body)).status).toBe(400);
});

test('an omitted filter and {} select every failure, and an empty list or another state selects none', async () => {
  const { history } = api.app;
  await api.app.sendTask('t.fail');
  await until('the failure is listed', async () => (await history.failureGroups()).length === 1);
  const count = async (choice: Parameters<typeof history.rerunAll>[0]): Promise<number> =>
    (await history.rerunAll(choice, { dryRun: true })).sent.length;
  expect([await count({}), await count({ name: 't.*' })]).toEqual([1, 1]);
  await expect(count({ name: 't.*', since: undefined })).rejects.toThrow('the filter since of rerunAll() is empty');
  expect((await history.list({ name: 't.*', since: undefined })).total).toBe(1);
  expect([await count([]), await count({ ids: [] }), await count({ state: 'LOST' })]).toEqual([0, 0, 0]);
  expect(await history.failureGroups({ state: 'SUCCESS' })).toEqual([]);
});

test('a pattern without a matcher is a glob, and an empty destination reaches all workers', async () => {
  const { control } = api.app;
  expect(await control.ping({ pattern: 'other@*', timeout: 0.3 })).toEqual([]);
  expect(await control.ping({ pattern: 'one@*', limit: 1, timeout: 30 })).toHaveLength(1);
  expect(await control.ping({ destination: [], limit: 1, timeout: 30 })).toHaveLength(1);
});
