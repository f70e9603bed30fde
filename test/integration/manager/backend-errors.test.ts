/** The result backend rejects a worker's writes for a job, temporarily or permanently. */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { calls, Proxy, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { SHELVE } from '../../../src/features/jobs/store/access/action-scripts.ts';
import { END } from '../../../src/features/jobs/store/access/transition-scripts.ts';

const redis = useRedis();
let results: TestServer;
let port: RedisPort;
let app: Celeriac;
let worker: RunningWorker;

beforeAll(async () => {
  results = await startServer();
  const [broker, backend] = [redis.freshDb(), `${results.url}/0`];
  port = testPort(backend);
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: backend }));
  worker = await startWorker({ broker, backend }, { args: ['-c', '2'] });
});

const sendJob = (taskId: string): Promise<unknown> =>
  app.sendTask('tasks.add', { args: [40, 2], taskId, headers: { metadata: {} } });

test('a job waits while the result backend is out of memory, and runs afterwards', async () => {
  const id = randomUUID();
  await port.command('CONFIG', 'SET', 'maxmemory', '1');
  await sendJob(id);
  await until('the worker to say so', () => worker.output().includes(`Job tasks.add[${id}] is delayed`));
  await port.command('CONFIG', 'SET', 'maxmemory', '0');
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
  expect(await new JobManager(app).getJob(id)).toMatchObject({ status: 'completed' });
  expect(worker.output()).not.toContain('INTERNAL ERROR');
});

test('a job is recorded as completed although the result backend is full at its end', async () => {
  const isWrite: Matcher = (words) => words.some((word) => /"status": ?"completed"/u.test(word));
  const proxy = await Proxy.start(`${results.url}/0`);
  const own = autoClose(new Celeriac('own', { brokerUrl: redis.freshDb(), resultBackend: proxy.url }));
  own.configure({ logger: keepingLogger() });
  const job = own.task('work', { job: true }, () => 1);
  await port.command('SCRIPT', 'LOAD', END.lua);
  await testWorker(own).start();
  const writing = proxy.hold('command', isWrite);
  const { id } = await job.delay();
  const held = await writing;
  await port.command('CONFIG', 'SET', 'maxmemory', '1');
  const repeating = proxy.hold('command', isWrite);
  held.pass();
  const repeated = await repeating;
  await port.command('CONFIG', 'SET', 'maxmemory', '0');
  repeated.pass();
  await until('the index', async () => (await port.command('ZSCORE', 'celeriac:jobs:status:completed', id)) !== null);
  expect(await port.command('HVALS', `celeriac:job:${id}`)).toContain('completed');
  expect(await port.command('GET', `job:meta:${id}`)).toContain('completed');
});

/** Starts a worker whose result backend refuses the first command that matches. */
async function refusingOnce(isWrite: Matcher, define: (app: Celeriac) => void) {
  const proxy = await Proxy.start(`${results.url}/0`);
  const own = autoClose(new Celeriac('own', { brokerUrl: redis.freshDb(), resultBackend: proxy.url }));
  own.configure({ logger: keepingLogger() });
  define(own);
  let attempts = 0;
  proxy.fail((command) => isWrite(command) && ++attempts === 1);
  await testWorker(own).start();
  return { own, repeated: () => until('the write to be repeated', () => attempts > 1) };
}

test('a job that waits for its retry has no worker, although the result backend first refuses that write', async () => {
  const { own, repeated } = await refusingOnce(
    (words) => words.some((word) => word.startsWith('{"steps":[]')),
    (app) => app.task('work', { job: true, bind: true }, (task) => task.retry({ countdown: 600 })),
  );
  const { id } = await own.sendTask('work');
  await repeated();
  await until('no worker', async () => (await port.command('HEXISTS', `celeriac:job:${id}`, 'instance')) === 0);
  expect(await own.asyncResult(id).state()).toBe('RETRY');
});

test('an expired job is recorded as cancelled, although the result backend first refuses that write', async () => {
  const { own, repeated } = await refusingOnce(
    (words) => words.includes('cancelled'),
    (app) => app.task('work', { job: true }, () => 1),
  );
  const { id } = await own.sendTask('work', { expires: new Date(1000) });
  await repeated();
  await until('the index', async () => (await port.command('ZSCORE', 'celeriac:jobs:status:cancelled', id)) !== null);
  expect(await new JobManager(own).getJob(id)).toMatchObject({ status: 'cancelled' });
});

test.each(['recovers', 'is still refusing when the worker stops'])(
  'a job that pauses is kept if the result backend refuses writes and %s',
  async (end) => {
    const brokerUrl = redis.freshDb();
    const own = autoClose(new Celeriac('own', { brokerUrl, resultBackend: `${results.url}/0` }));
    own.configure({ logger: keepingLogger() });
    const manager = new JobManager(own);
    const proxy = await Proxy.start(`${results.url}/0`);
    const worked = autoClose(new Celeriac('own', { brokerUrl, resultBackend: proxy.url }));
    worked.configure({ logger: keepingLogger() });
    worked.task('work', { job: true, bind: true }, async (task) => {
      await manager.pauseJob(task.request.id);
      for (let step = 0; ; step += 1) await task.step(`step ${step}`, () => step);
    });
    const stopping = testWorker(worked);
    await stopping.start();
    let refusals = 0;
    proxy.fail((command) => calls(SHELVE)(command) && ++refusals > 0);
    const id = await manager.createJob('work');
    await until('the write to be repeated', () => refusals > 1);
    if (end !== 'recovers') await stopping.stop();
    proxy.fail(null);
    if (end !== 'recovers') await testWorker(worked).start();
    await until('the job to be shelved', async () => (await own.asyncResult(id).state()) === 'PAUSED');
    expect(await port.command('HEXISTS', `celeriac:job:${id}`, 'held_at')).toBe(1);
  },
);

test("a job still runs if its record's key has the wrong Redis type", async () => {
  const id = randomUUID();
  await port.command('SET', `celeriac:job:${id}`, 'not a hash');
  await sendJob(id);
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
  await until('the log to say so', () =>
    worker.output().includes(`Job ${id} is running, but its state could not be recorded`),
  );
  expect(worker.output()).not.toContain('INTERNAL ERROR');
});

test('createJob returns the job id if the result backend runs out of memory after the message was sent', async () => {
  const proxy = await Proxy.start(`${results.url}/0`);
  const creator = autoClose(new Celeriac('creator', { brokerUrl: app.config.brokerUrl, resultBackend: proxy.url }));
  const lines: string[] = [];
  creator.configure({ logger: keepingLogger(lines) });
  const noting = proxy.hold('command', (command) => command.includes('sent') && command.includes('1'));
  const creating = new JobManager(creator).createJob('tasks.add', { args: [40, 2] });
  const held = await noting;
  await port.command('CONFIG', 'SET', 'maxmemory', '1');
  held.pass();
  const id = await creating;
  expect(lines).toEqual([`WARNING Job ${id} was sent, but could not be marked as sent`]);
  await port.command('CONFIG', 'SET', 'maxmemory', '0');
  expect(await app.asyncResult(id).get({ timeout: 60 })).toBe(42);
});
