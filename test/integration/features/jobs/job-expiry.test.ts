/** `expires` limits only the first start of a job. The tests edit the header of a waiting message, so no time has to pass. */
import { beforeEach, expect, test } from '@jest/globals';
import type { Worker } from '../../../../src/app/worker.ts';
import { LONG_EXPIRED } from '../../../../src/broker/places/reschedule.ts';
import { jobKeys } from '../../../../src/features/jobs/store/format/keys.ts';
import { Celeriac } from '../../../../src/index.ts';
import { setHeader } from '../../../../src/protocol/set-header.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { RESUMES_HEADER } from '../../../../src/protocol/job-message.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const PAST = '2020-01-01T00:00:00+00:00';
const server = useRedis();
let settings: Record<string, unknown>;
let redis: RedisPort;
let client: Celeriac;

beforeEach(() => {
  const url = server.freshDb();
  settings = { brokerUrl: url, resultBackend: url };
  redis = testPort(url);
  client = autoClose(new Celeriac('client', settings));
});

async function start(options: object, run = (): unknown => 1): Promise<Worker> {
  const app = new Celeriac('test', settings);
  app.configure({ logger: keepingLogger() });
  app.task('work', options, () => run());
  app.task('retries', { ...options, bind: true }, (task) => {
    if (task.request.retries === 0) throw task.retry({ countdown: 0 });
    return task.request.expires;
  });
  const worker = testWorker(app);
  await worker.start();
  return worker;
}

/** Starts a task, stops its worker, and takes the requeued message out of the queue. */
async function interrupted(options: object): Promise<string> {
  const started = Promise.withResolvers<undefined>();
  const worker = await start(options, () => new Promise(() => started.resolve(undefined)));
  await client.sendTask('work', { taskId: 'id', expires: 3600 });
  await started.promise;
  await worker.stop('cold');
  return String(await redis.command('RPOP', 'celery'));
}

async function outcome(id = 'id'): Promise<string> {
  await until('the task to end', () => client.asyncResult(id).ready());
  return client.asyncResult(id).state();
}

async function expectPrediction(reason: string | null, id = 'id'): Promise<void> {
  expect((await client.why(id, { timeout: 0.1 })).willBeDiscarded).toBe(reason);
  expect((await client.control.listWaiting()).tasks).toMatchObject([{ id, isExpired: reason === 'expired' }]);
}

test.each([
  [{ job: true }, PAST, 'SUCCESS'],
  [{ job: true, unique: {} }, PAST, 'SUCCESS'],
  [{ job: true }, LONG_EXPIRED, 'REVOKED'],
  [{ acksLate: true }, PAST, 'REVOKED'],
])('an interrupted task with %j and the expiry %s ends as %s', async (options, expires, state) => {
  await redis.command('LPUSH', 'celery', setHeader(await interrupted(options), 'expires', expires));
  await expectPrediction(state === 'SUCCESS' ? null : expires === PAST ? 'expired' : 'revoked');
  await start(options);
  expect(await outcome()).toBe(state);
});

test('an interrupted job does not expire while it waits for a limit', async () => {
  const message = await interrupted({ job: true });
  const release = Promise.withResolvers<undefined>();
  await client.sendTask('work');
  await redis.command('LPUSH', 'celery', setHeader(message, 'expires', PAST));
  await start({ job: true, limits: { concurrency: 1 } }, () => release.promise);
  await until('it to wait', async () => (await redis.command('ZCARD', 'celeriac:waiting:celery')) === 1);
  release.resolve(undefined);
  expect(await outcome()).toBe('SUCCESS');
});

test('a job that has already started does not expire when it is resumed under a new id', async () => {
  await interrupted({ job: true });
  await redis.command('HSET', jobKeys(client.config).record('id'), 'resumed_as', 'next');
  await client.sendTask('work', { taskId: 'next', expires: PAST, headers: { [RESUMES_HEADER]: ['id'] } });
  await expectPrediction(null, 'next');
  await start({ job: true });
  expect(await outcome('next')).toBe('SUCCESS');
});

test("a job's retry inherits no expiry, and ignores one that another worker has passed on", async () => {
  await start({ job: true });
  expect(await (await client.sendTask('retries', { expires: 3600 })).get({ timeout: 60 })).toBeNull();
  await client.sendTask('retries', { taskId: 'id', retries: 1, expires: PAST });
  expect(await outcome()).toBe('SUCCESS');
});

test('a job that has never started expires when its expiry time passes', async () => {
  await client.sendTask('work', { taskId: 'id', expires: PAST });
  await start({ job: true });
  expect(await outcome()).toBe('REVOKED');
});

test('the retry of a plain task is reported as expired', async () => {
  await client.sendTask('work', { taskId: 'id', retries: 1, expires: PAST });
  await expectPrediction('expired');
});

test.each([
  [{ job: true }, false],
  [{ acksLate: true }, true],
])('the unique key of an interrupted task with %j has an expiry: %s', async (options, hasExpiry) => {
  await interrupted({ ...options, unique: {} });
  const read = "return cjson.encode(cmsgpack.unpack(redis.call('HVALS', KEYS[1])[1]))";
  const holder = JSON.parse(String(await redis.command('EVAL', read, 1, 'celeriac:uniques'))) as object;
  expect(holder).toHaveProperty('id', 'id');
  expect('expires' in holder).toBe(hasExpiry);
});
