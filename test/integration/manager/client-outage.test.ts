/** An application's own `JobManager` while Redis is unreachable. It gives up after one second here, instead of 19. */
import { expect, test } from '@jest/globals';
import { BackendError, Celeriac, JobManager, TimeoutError } from '../../../src/index.ts';
import { jobsRedis } from '../../../src/features/jobs/store/access/jobs-redis.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startJobApi } from '../../support/job-api.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
const IMPATIENT = { resultBackendTransportOptions: { retry_policy: { max_retries: 0 } } };

async function start() {
  const proxy = await Proxy.start(server.freshDb());
  const app = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: proxy.url, ...IMPATIENT }));
  app.configure({ logger: keepingLogger([]) });
  const jobs = autoClose(new JobManager(app));
  const redis = jobsRedis(await app.backend());
  // The first connection would count against the one second too.
  await redis.connect();
  const id = await jobs.createJob('expense');
  const disconnect = (): Promise<void> => (proxy.refuse(true), until('the disconnect', () => !redis.isReady));
  const reconnect = (): Promise<void> => (proxy.refuse(false), redis.connect());
  return { proxy, app, jobs, id, disconnect, reconnect };
}

const messageOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'returned',
    (error: unknown) => (error instanceof BackendError ? error.message : `threw ${String(error)}`),
  );

test('every call gives up, and one that found no connection has changed nothing when Redis is back', async () => {
  const { app, jobs, id, disconnect, reconnect } = await start();
  await disconnect();
  const reads = [jobs.getJob(id), jobs.listJobs(), jobs.countJobs(), jobs.getJobLogs(id), jobs.getJobCheckpoint(id)];
  const changes = [
    jobs.createJob('expense'),
    jobs.sendToJob(id, 'approval'),
    ...(['pauseJob', 'resumeJob', 'restartJob', 'cancelJob', 'forgetJob'] as const).map((method) => jobs[method](id)),
  ];
  const waiting = app.asyncResult(id).get({ timeout: 1 });
  const [ofReads, ofChanges] = await Promise.all([
    Promise.all(reads.map(messageOf)),
    Promise.all(changes.map(messageOf)),
    expect(waiting).rejects.toThrow(TimeoutError),
  ]);
  for (const message of ofReads) expect(message).toMatch(/^cannot read .*: no connection to .* for 1 s$/u);
  for (const message of ofChanges) expect(message).toMatch(/^cannot .* for 1 s\. Nothing was changed$/u);
  await expect(waiting).rejects.toThrow('there is no connection to the result backend');

  await reconnect();
  expect((await jobs.listJobs()).jobs).toMatchObject([{ jobId: id, status: 'pending' }]);
});

test('a change that loses its connection names the job, and says that it may have been made', async () => {
  const { proxy, jobs, reconnect } = await start();
  const held = proxy.hold('reply', named('EVALSHA'));
  const creating = messageOf(jobs.createJob('expense'));
  await held;
  proxy.refuse(true);
  const [, id = ''] = /^cannot create job (\S+): .*The change may have been made/u.exec(await creating) ?? [];
  await reconnect();
  expect((await jobs.getJob(id)).taskName).toBe('expense');
});

test('a cancel that gives up halfway is completed when Redis is back', async () => {
  const { app, jobs, id, disconnect, reconnect } = await start();
  const look = jobs.getJob.bind(jobs);
  const givenUp = Promise.withResolvers<string>();
  jobs.getJob = async (asked) => {
    const job = await look(asked);
    if (job.status !== 'cancelled') return job;
    jobs.getJob = look;
    await disconnect();
    const reading = look(asked);
    givenUp.resolve(await messageOf(reading));
    return reading;
  };
  expect(await messageOf(jobs.cancelJob(id))).toContain('may be completed when Redis is back');
  await givenUp.promise;
  await reconnect();
  await until('the revoke', async () => (await app.asyncResult(id).state()) === 'REVOKED');
});

test('a change gives up on a separate broker in a program that hosts a worker', async () => {
  const proxy = await Proxy.start(server.freshDb());
  const app = autoClose(new Celeriac('shop', { brokerUrl: proxy.url, resultBackend: server.freshDb(), ...IMPATIENT }));
  app.configure({ logger: keepingLogger([]) });
  await testWorker(app).start();
  proxy.refuse(true);
  const message = await messageOf(autoClose(new JobManager(app)).createJob('expense', { queue: 'other' }));
  proxy.refuse(false);
  expect(message).toMatch(/^cannot create job .*: no connection to .* The change may have been made/u);
  await app.broker.connect();
});

test('a stream, a call inside a task and the manager of the HTTP API wait for Redis', async () => {
  const { proxy, app, jobs, id, disconnect, reconnect } = await start();
  const api = await startJobApi(proxy.url, IMPATIENT);
  const worker = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb(), resultBackend: '' }));
  worker.configure({ logger: keepingLogger([]) });
  const inTask = Promise.withResolvers<{ readonly reading: Promise<unknown> }>();
  const read = worker.task('read', () => inTask.resolve({ reading: jobs.getJob(id) }));
  await testWorker(worker).start();
  await disconnect();
  await read.delay();
  const stream = jobs.events(id);
  const waiting = [(await inTask.promise).reading, api.manager.getJob(id), stream.next().then(({ value }) => value)];
  await expect(app.asyncResult(id).state()).rejects.toThrow(BackendError);
  await reconnect();
  expect(await Promise.all(waiting)).toMatchObject([{ jobId: id }, { jobId: id }, { jobId: id }]);
  await stream.return();
});
