/** A worker whose messages no other worker has recovered drops none of them, whatever has happened to its lease. */
import { expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { RENEW } from '../../../src/broker/leases/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../support/worker.ts';

const server = useRedis();
const keys = new BrokerKeys();
const LEASE_SECONDS = 1;
const PREFETCHED = ['late', 'job', 'late', 'job', 'late', 'job'];
const ALL = ['held', ...PREFETCHED.map((name, i) => `${name} ${i}`)];

/** Starts a worker behind a proxy. Its only slot runs a job until `release()`, and it has prefetched further work. */
async function busyWorker({ url = server.freshDb(), isTestWorker = false, afterRelease = (): void => undefined } = {}) {
  const [proxy, redis] = [await Proxy.start(url), testPort(url)];
  const [lines, ran, released] = [[] as string[], [] as string[], Promise.withResolvers<undefined>()];
  const open = (at: string): Celeriac => {
    const settings = { celeriacLeaseSeconds: LEASE_SECONDS, workerPrefetchMultiplier: 20, ...QUICK_DISCOVERY };
    const app = autoClose(new Celeriac('overdue', { brokerUrl: at, resultBackend: at, ...settings }));
    app.configure({ logger: keepingLogger(lines) });
    return app;
  };
  const [app, client] = [open(proxy.url), open(url)];
  const note = (label: string): string => (ran.push(label), label);
  app.task('held', { job: true }, async (label: string) => {
    note(label);
    await released.promise;
    afterRelease();
    return label;
  });
  app.task('job', { bind: true, job: true }, (task, label: string) => task.step('note', () => note(label)));
  app.task('late', { acksLate: true }, note);
  const worker = isTestWorker
    ? autoClose(await startTestWorker(app, { concurrency: 1 })).worker
    : testWorker(app, { concurrency: 1, prefetchMultiplier: 20 });
  if (!isTestWorker) await worker.start();
  const release = (): void => released.resolve(undefined);
  onCleanup(() => {
    proxy.refuse(false);
    proxy.fail(null);
    release();
  });

  const results = [await client.sendTask('held', { args: ['held'] })];
  await until('the job to run', () => ran.length === 1);
  for (const [i, name] of PREFETCHED.entries()) results.push(await client.sendTask(name, { args: [`${name} ${i}`] }));
  await until('the prefetch', () => lines.filter((line) => line.endsWith('] received')).length === ALL.length);
  // A message from a blocking pop is received before its claim reaches Redis.
  await until('the claims', async () => (await redis.command('HLEN', keys.unacked)) === ALL.length);

  const leaseExpired = (): Promise<void> =>
    until(
      'the lease to expire',
      async () => (await redis.command('ZCOUNT', keys.members, Date.now() / 1000, '+inf')) === 0,
    );
  const expectAllDone = async (): Promise<void> => {
    expect(await Promise.all(results.map((result) => result.get({ timeout: 60 })))).toEqual(ALL);
    // A job is registered in Redis before it is ready to start, so a task may overtake it even without an outage.
    for (const kind of ['held', 'late', 'job']) {
      const ofKind = (label: string): boolean => label.startsWith(kind);
      expect(ran.filter(ofKind)).toEqual(ALL.filter(ofKind));
    }
    // A message that was given up would have been received again.
    expect(lines.filter((line) => line.endsWith('] received'))).toHaveLength(ALL.length);
    await until('the acknowledgements', async () => (await redis.command('EXISTS', keys.unacked, 'celery')) === 0);
  };
  return { proxy, redis, worker, lines, ran, results, release, leaseExpired, expectAllDone };
}

test.each([
  ['a lone worker', false],
  ['the test worker', true],
])('%s goes on with all its messages, in order, after an outage longer than its lease', async (_, isTestWorker) => {
  const { proxy, release, leaseExpired, expectAllDone } = await busyWorker({ isTestWorker });
  proxy.refuse(true);
  await leaseExpired();
  release();
  proxy.refuse(false);
  await expectAllDone();
});

test('a worker neither stores the outcome of a job nor starts a task until its lease is renewed', async () => {
  const { proxy, ran, results, release, leaseExpired, expectAllDone } = await busyWorker();
  let refusals = 0;
  const isRenewal = calls(RENEW);
  proxy.fail((command) => isRenewal(command) && (refusals += 1) > 0);
  await leaseExpired();
  release();
  const before = refusals;
  await until('further attempts to renew', () => refusals >= before + 4);
  expect(ran).toEqual(['held']);
  expect(await results[0]?.ready()).toBe(false);
  proxy.fail(null);
  await expectAllDone();
});

test('prefetched late-ack tasks and jobs still run after Redis has lost all data', async () => {
  const { redis, lines, release, expectAllDone } = await busyWorker();
  await redis.command('FLUSHDB');
  await until('the worker to notice', () => lines.some((line) => line.includes('no longer registered')));
  release();
  await expectAllDone();
});

test('a task that blocks the event loop for longer than the lease costs the worker no message', async () => {
  const block = (): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LEASE_SECONDS * 2000);
  const { release, expectAllDone } = await busyWorker({ afterRelease: block });
  release();
  await expectAllDone();
});

test('a worker goes on with all its messages while Redis is full for longer than the lease', async () => {
  const { redis, release, expectAllDone } = await busyWorker({ url: (await startServer()).url });
  await redis.command('SETRANGE', 'other-data', 20_000_000, 'x');
  await redis.command('CONFIG', 'SET', 'maxmemory', 19_000_000);
  const laterLease = Date.now() / 1000 + 2 * LEASE_SECONDS;
  await until('a renewal', async () => (await redis.command('ZCOUNT', keys.members, laterLease, '+inf')) === 1);
  release();
  await expectAllDone();
});

test.each(['warm', 'cold'] as const)(
  'a %s stop ends while the lease cannot be renewed, and loses no message',
  async (kind) => {
    const { proxy, redis, worker, ran, release, leaseExpired } = await busyWorker();
    proxy.fail(calls(RENEW));
    await leaseExpired();
    release();
    await worker.stop(kind);
    expect(ran).toEqual(['held']);
    const [queued, held] = [await redis.command('LLEN', 'celery'), await redis.command('HLEN', keys.unacked)];
    expect(Number(queued) + Number(held)).toBe(ALL.length);
  },
);

test('a cold stop ends while the outcome of a job waits for an unreachable Redis', async () => {
  const { proxy, redis, worker, ran, release, leaseExpired } = await busyWorker();
  proxy.refuse(true);
  await leaseExpired();
  release();
  await worker.stop('cold');
  expect(ran).toEqual(['held']);
  expect(await redis.command('HLEN', keys.unacked)).toBe(ALL.length);
});

test("a test's fake date does not hold back the outcome of a job", async () => {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const app = autoClose(new Celeriac('dated', { brokerUrl: proxy.url, resultBackend: url, celeriacLeaseSeconds: 600 }));
  app.configure({ logger: keepingLogger() });
  const realNow = Date.now;
  onCleanup(() => void jest.restoreAllMocks());
  const job = app.task('remind', { job: true }, () => {
    // A renewal under the fake date would hide the fault.
    proxy.fail(calls(RENEW));
    jest.spyOn(Date, 'now').mockImplementation(() => realNow() + 86_400_000);
  });
  autoClose(await startTestWorker(app));
  const result = await job.delay();
  await until('the fake date', () => Date.now !== realNow, Infinity);
  await until('the result', async () => (await result.state()) === 'SUCCESS');
  expect(Date.now() - realNow()).toBeGreaterThan(86_000_000);
});
