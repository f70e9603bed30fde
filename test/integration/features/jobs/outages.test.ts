/** Tasks with steps and lists during an outage of Redis. The backend gives up at once here, instead of after 19 seconds. */
import { expect, test } from '@jest/globals';
import { PROGRESS } from '../../../../src/backend/redis/scripts.ts';
import { RECORDED_UNIQUE } from '../../../../src/features/admission/unique/scripts.ts';
import { Celeriac, JobManager, type TaskContext } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();

function appOn(url: string, lines: string[] = []): Celeriac {
  const app = new Celeriac('outages', {
    brokerUrl: url,
    resultBackend: url,
    resultBackendTransportOptions: { retry_policy: { max_retries: 0 } },
    celeriacLeaseSeconds: 3,
    celeriacRecoveryInterval: 0.2,
    celeriacMaxCrashes: 0,
  });
  app.configure({ logger: keepingLogger(lines) });
  return autoClose(app);
}

/** Runs a job on a worker behind a proxy, up to the point at which it awaits `gate`. */
async function startJob(handler: (task: TaskContext, gate: () => Promise<void>) => Promise<unknown>, options = {}) {
  const url = server.freshDb();
  const [proxy, lines] = [await Proxy.start(url), [] as string[]];
  const [app, client] = [appOn(proxy.url, lines), appOn(url)];
  const [reached, opened] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  const gate = (): Promise<void> => (reached.resolve(undefined), opened.promise);
  app.task('job', { bind: true, job: true, ...options }, (task) => handler(task, gate));
  const worker = testWorker(app);
  await worker.start();
  onCleanup(() => proxy.refuse(false));
  const result = await client.sendTask('job');
  await reached.promise;
  const logged = (text: string): Promise<void> => until(text, () => lines.some((line) => line.includes(text)));
  return { url, proxy, worker, client, result, logged, openGate: () => opened.resolve(undefined) };
}

/** Has one step and then three items, and passes its gate in the first item. */
const stepsAndItems = (did: string[], who: string) => async (task: TaskContext, gate: () => Promise<void>) => {
  await task.step('first', () => did.push(`${who} first`));
  const each = async (item: number): Promise<void> => {
    did.push(`${who} ${item}`);
    if (item === 1) await gate();
    task.log.info(`item ${item}`);
  };
  // A careless handler must not turn the loss of its message into a success.
  await task.step('list', () => task.processWithCheckpoints([1, 2, 3], each, { every: 1 })).catch(() => undefined);
  return who;
};

test('a job waits at its next checkpoint until Redis is back, and repeats nothing', async () => {
  const did: string[] = [];
  const { proxy, client, result, logged, openGate } = await startJob(stepsAndItems(did, 'a'));
  proxy.refuse(true);
  await logged('Connection to broker lost');
  openGate();
  const leases = () => client.broker.command('ZCOUNT', 'celeriac:members', Date.now() / 1000, '+inf');
  await until('the lease to expire', async () => (await leases()) === 0);
  expect(did).toEqual(['a first', 'a 1']);
  proxy.refuse(false);
  expect(await result.get({ timeout: 60 })).toBe('a');
  expect(did).toEqual(['a first', 'a 1', 'a 2', 'a 3']);
  const log = await autoClose(new JobManager(client)).getJobLogs(result.id);
  expect(log.map(({ message }) => message).filter((line) => line.startsWith('item'))).toEqual([
    'item 1',
    'item 2',
    'item 3',
  ]);
});

test('task.throttle inside run() waits while Redis refuses writes', async () => {
  const { proxy, result, openGate } = await startJob(async (task, gate) => {
    const ask = (task.app as Celeriac).task('ask', { bind: true }, (inner) => inner.throttle('api', '100/s'));
    await gate();
    return ask.run().then(() => 'done');
  });
  // Redis 6.2 does not apply `min-replicas-to-write` to scripts, so the proxy causes the refusals.
  let refusals = 0;
  proxy.fail((command) => command.includes('celeriac:turns:api') && (refusals += 1) > 0);
  openGate();
  await until('the throttle has been refused several times', () => refusals >= 5);
  proxy.fail(null);
  expect(await result.get({ timeout: 60 })).toBe('done');
});

test('an abort ends the wait for Redis', async () => {
  const thrown = Promise.withResolvers<unknown>();
  const { proxy, openGate } = await startJob(
    async (task, gate) => {
      await gate();
      await task.checkpoint.save(1).catch((error: unknown) => thrown.resolve(error));
    },
    { softTimeLimit: 2 },
  );
  proxy.refuse(true);
  openGate();
  expect(await thrown.promise).toMatchObject({ name: 'SoftTimeLimitExceeded' });
});

test('a run whose worker was cut off saves nothing over the run that has taken over, and starts no further item', async () => {
  const did: string[] = [];
  const { url, proxy, worker, client, result, logged, openGate } = await startJob(stepsAndItems(did, 'a'));
  // The checkpoint is on its way when the connection breaks.
  const saving = proxy.hold('command', (command) => calls(PROGRESS)(command) && command.includes('write'));
  openGate();
  await saving;
  proxy.refuse(true);

  const other = appOn(url);
  other.task('job', { bind: true, job: true }, async (task) => {
    await stepsAndItems(did, 'b')(task, () => Promise.resolve());
    return task.waitFor('end');
  });
  await testWorker(other, { nodename: 'other@h' }).start();
  const manager = autoClose(new JobManager(client));
  await until('the other run', async () => (await manager.getJob(result.id)).waiting != null);
  const journal = () => testPort(url).command('HGETALL', `celeriac:job-results:${result.id}`);
  const saved = await journal();

  proxy.refuse(false);
  await logged('is asked to stop');
  await worker.stop();
  expect(await journal()).toEqual(saved);
  expect(await manager.getJob(result.id)).toMatchObject({ status: 'running', waiting: { steps: [{ name: 'end' }] } });
  expect(did).toEqual(['a first', 'a 1', 'b 1', 'b 2', 'b 3']);
});

test('a result that was stuck in the network does not replace that of the run that has taken over', async () => {
  const charge = (who: string) => async (task: TaskContext, gate: () => Promise<void>) => {
    const payment = await task.step('charge', () => gate().then(() => who));
    await task.step('ship', () => payment);
    await task.waitFor('end');
    return payment;
  };
  const { url, proxy, client, result, openGate } = await startJob(charge('a'));
  const stuck = Promise.withResolvers<readonly string[]>();
  const isResult = (command: readonly string[]): boolean => command.includes('celeriac:result:charge');
  const holding = proxy.hold('command', (command) => isResult(command) && (stuck.resolve(command), true));
  openGate();
  await holding;
  proxy.refuse(true);

  const other = appOn(url);
  other.task('job', { bind: true, job: true }, (task) => charge('b')(task, () => Promise.resolve()));
  await testWorker(other, { nodename: 'other@h' }).start();
  const manager = autoClose(new JobManager(client));
  await until('the other run', async () => (await manager.getJob(result.id)).waiting != null);
  await testPort(url).command(...((await stuck.promise) as [string, ...string[]]));
  expect((await manager.getJob(result.id)).steps?.map(({ name }) => name)).toEqual(['charge', 'ship', 'end']);
  await manager.sendToJob(result.id, 'end', true);
  expect(await result.get({ timeout: 60 })).toBe('b');
});

test('a run that has lost its message does not take back the unique key that its successor has released', async () => {
  const handler = (_: TaskContext, gate: () => Promise<void>) => gate();
  const { url, proxy, client, result, logged, openGate } = await startJob(handler, { unique: {} });
  proxy.refuse(true);
  const other = appOn(url);
  other.task('job', { job: true, unique: {} }, () => 'other');
  await testWorker(other, {
    nodename: 'other@h',
    queues: other.queues.select({ nodename: 'other@h', include: ['celery', 'other'] }),
  }).start();
  expect(await result.get({ timeout: 60 })).toBe('other');
  const checked = proxy.hold('reply', calls(RECORDED_UNIQUE));
  proxy.refuse(false);
  await logged('rejoining');
  (await checked).pass();
  // The next check begins when the last one has made its corrections.
  (await proxy.hold('command', calls(RECORDED_UNIQUE))).pass();
  expect(await (await client.sendTask('job', { queue: 'other' })).get({ timeout: 60 })).toBe('other');
  openGate();
});

test('a run stores its steps although an earlier run had a faster clock', async () => {
  const { url, result, openGate } = await startJob(async (task, gate) => {
    await gate();
    await task.step('first', () => 1);
    await task.waitFor('end');
  });
  const [redis, journal] = [testPort(url), `celeriac:job-results:${result.id}`];
  await redis.command('HSET', journal, 'celeriac:run', Date.now() + 3_600_000);
  openGate();
  await until('the result', async () => (await redis.command('HGET', journal, 'celeriac:result:first')) === '1');
});

test('a resume that is repeated at once sends the job whose first send has failed', async () => {
  const { url, result, openGate } = await startJob(async (task, gate) => {
    await task.step('first', gate);
    return task.step('second', () => 2);
  });
  const proxy = await Proxy.start(url);
  const app = autoClose(new Celeriac('manager', { brokerUrl: proxy.url, resultBackend: url, taskPublishRetry: false }));
  const manager = autoClose(new JobManager(app));
  await manager.pauseJob(result.id);
  openGate();
  await until('the pause', async () => (await app.asyncResult(result.id).state()) === 'PAUSED');
  proxy.fail((command) => command.some((word) => word.includes('"body_encoding"')));
  await expect(manager.resumeJob(result.id)).rejects.toThrow('refused by the test');
  proxy.fail(null);
  await manager.resumeJob(result.id);
  expect(await app.asyncResult(result.id).get({ timeout: 60 })).toBe(2);
});

test('a run goes on if Redis has lost its message together with all other data', async () => {
  const { url, result, logged, openGate } = await startJob(stepsAndItems([], 'a'));
  await testPort(url).command('FLUSHDB');
  await logged('no longer registered');
  openGate();
  expect(await result.get({ timeout: 60 })).toBe('a');
});
