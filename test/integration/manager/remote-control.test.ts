/** The routes that change a running worker, and how the manager notices one that has returned. */
import { beforeAll, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Roster } from '../../../src/features/history/roster.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const redis = useRedis();
let api: JobApi;
let roster: Roster;

beforeAll(async () => {
  const url = redis.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger() });
  app.task('render', { limits: { name: 'renderer', concurrency: 1 } }, () => 0);
  await testWorker(app, { autoscale: { min: 1, max: 3 } }).start();
  // An earlier manager has taken this worker for lost, and an admin has dismissed the report.
  roster = new Roster(app.broker, new HistoryKeys(new BrokerKeys()));
  const atMs = Date.now() - 60_000;
  const task = { id: 'held', name: 'render', wasRunning: true, atMs, worker: 'test@h', note: null };
  const times = { fromMs: atMs, startedMs: null, lastSeenMs: atMs, leftByMs: atMs, heartbeatSeconds: 2 };
  const lost = { id: 'first', name: 'test@h', pid: process.pid, status: 'lost', language: 'node' } as const;
  await roster.write([{ ...lost, ...times, isSolo: false, active: 1, tasks: [{ ...task, state: 'LOST' }] }]);
  await roster.setDismissed('first', true);
  api = await startJobApi(url);
});

const post = async (path: string, body: object) =>
  (await api.ask(keyOf('root'), 'POST', `/cluster/${path}`, body)).body;

test('one bound of an autoscale range can be changed, and the other stays', async () => {
  expect(await post('workers/test@h/pool', { max: 5 })).toEqual({ message: 'test@h now scales between 1 and 5.' });
  expect(await post('workers/test@h/pool', { min: 2 })).toEqual({ message: 'test@h now scales between 2 and 5.' });
  // The reply has the range that the worker has applied. A celeriac worker keeps at least one slot.
  expect(await post('workers/test@h/pool', { min: 0 })).toEqual({ message: 'test@h now scales between 1 and 5.' });
});

test.each([
  [{ size: 2 }, 'give min or max, and no size'],
  [{}, 'give min or max, and no size'],
  [{ min: 4, max: 2 }, 'min (4) must not be above max (2)'],
])('a worker that autoscales is not resized with %j', async (body, reason) => {
  expect(await post('workers/test@h/pool', body)).toMatchObject({
    status: 400,
    detail: expect.stringContaining(reason),
  });
});

test("a change of a limit that the worker refuses is answered with the worker's reason", async () => {
  let answer: unknown;
  // The route waits only a second for the workers.
  await until('a reply in time', async () => {
    answer = await post('limits/rendrer', { concurrency: 2 });
    return !JSON.stringify(answer).includes('no celeriac worker replied');
  });
  expect(answer).toMatchObject({ status: 400, detail: "unknown limit (did you mean 'renderer'?)" });
});

test('a lost worker that responds again is online, without lost tasks, and no longer dismissed', async () => {
  await until('the worker to be online', async () => (await roster.read())[0]?.status === 'online');
  expect(await roster.read()).toMatchObject([{ id: 'first', tasks: null, isDismissed: false }]);
});
