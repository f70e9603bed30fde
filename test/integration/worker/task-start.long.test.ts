/** Tasks that have a slot but still wait for Redis to confirm their start, and two tasks with the same id. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { ACK, REQUEUE_INBOXES } from '../../../src/broker/holding/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { Dispatcher } from '../../../src/worker/consumer/dispatcher.ts';
import type { Worker, WorkerOptions } from '../../../src/app/worker.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, Proxy, type Held } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { withoutStalls } from '../../support/stalls.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;
let lines: string[];
let ran: string[];
/** tasks.gated waits for this. */
let gate: PromiseWithResolvers<unknown>;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  lines = [];
  ran = [];
  gate = Promise.withResolvers();
});

async function start(
  urls: { broker?: string; backend?: string } = {},
  options: Partial<WorkerOptions> = {},
): Promise<Worker> {
  const app = new Celeriac('test', { brokerUrl: urls.broker ?? url, resultBackend: urls.backend ?? url });
  app.configure({ logger: keepingLogger(lines) });
  app.task('tasks.job', { job: true }, () => void ran.push('job'));
  app.task('tasks.gated', async () => {
    ran.push('gated');
    await gate.promise;
  });
  app.task('tasks.early', () => void ran.push('early'));
  app.task('tasks.early_job', { job: true, acksLate: false }, () => void ran.push('early_job'));
  app.task('tasks.only', { unique: {} }, () => void ran.push('only'));
  app.task('tasks.until_started', { unique: { until: 'started' } }, () => void ran.push('until_started'));
  app.task('tasks.unique', { unique: { until: 'started' } }, () => void ran.push('unique'));
  app.task('tasks.named', { bind: true, acksLate: true }, async (task, name: string) => {
    ran.push(name);
    if (name !== 'long') return;
    await new Promise((resolve) => task.signal.addEventListener('abort', resolve));
    ran.push('told to end');
  });
  const worker = testWorker(app, options);
  await worker.start();
  return worker;
}

const isAboutJob = (command: readonly string[]): boolean => command.some((word) => word.includes('celeriac:job'));

async function expectPutBack(warnings: readonly string[] = []): Promise<void> {
  expect([await redis.command('LLEN', 'celery'), await redis.command('HLEN', 'unacked')]).toEqual([1, 0]);
  expect(withoutStalls(lines).filter((line) => /^(WARNING|ERROR|CRITICAL)/u.test(line))).toEqual(warnings);
}

test.each(['warm', 'cold'] as const)(
  'a %s shutdown requeues a job whose start is waiting for the result backend',
  async (mode) => {
    const worker = await start({ backend: proxy.url });
    const asked: Promise<Held> = proxy.hold('command', isAboutJob);
    await client.sendTask('tasks.job');
    const question = await asked;
    await worker.stop(mode);
    question.pass();
    await expectPutBack();
    expect(ran).toEqual([]);
  },
);

/** Stops the worker while one task runs and another waits. The second gets the slot after fetching has stopped. */
async function stopBeforeSlot(worker: Worker, task: string): Promise<Held> {
  await client.sendTask('tasks.gated');
  await until('the slot to be taken', () => ran.length > 0);
  await client.sendTask(task);
  await until('it to wait for the slot', () => worker.state.reserved.length === 1);
  const last = proxy.hold('reply', calls(REQUEUE_INBOXES));
  void worker.stop();
  const held = await last;
  gate.resolve(undefined);
  await until('it to have a slot', () => worker.state.reserved.length === 0);
  return held;
}

/** Stops the worker while the Redis command that lets a job start is in flight. */
async function stopBeforeJob(backend: Proxy, worker: Worker): Promise<Held> {
  ran.push('gated');
  const noted = backend.hold('command', (command) => isAboutJob(command) && command.includes('test@h'));
  // A sender that defines the job registers it, so that one command starts it.
  await client.task('tasks.early_job', { job: true }, () => undefined).delay();
  const held = await noted;
  const stopTaking = jest.spyOn(Dispatcher.prototype, 'stop');
  void worker.stop();
  await until('nothing more to be taken', () => stopTaking.mock.calls.length > 0);
  stopTaking.mockRestore();
  return held;
}

test.each(['early', 'until_started', 'only', 'early_job'])(
  'a cold shutdown during a warm one requeues tasks.%s while its early ack is in flight',
  async (name) => {
    for (const { lua } of [ACK, REQUEUE_INBOXES]) await redis.command('SCRIPT', 'LOAD', lua);
    const backend = await Proxy.start(url);
    const isJob = name === 'early_job';
    const worker = await start({ broker: proxy.url, backend: backend.url }, { concurrency: 1, prefetchMultiplier: 2 });
    const before = isJob ? await stopBeforeJob(backend, worker) : await stopBeforeSlot(worker, `tasks.${name}`);
    const answered = proxy.hold('reply', calls(ACK));
    before.pass();
    const answer = await answered;
    const abandon = jest.spyOn(Dispatcher.prototype, 'abandon');
    const stopped = worker.stop('cold');
    await until('it to start nothing more', () => abandon.mock.calls.length > 0);
    abandon.mockRestore();
    answer.pass();
    await stopped;
    await backend.close();
    await expectPutBack();
    expect(await redis.command('LINDEX', 'celery', 0)).toMatch(/"redelivered": ?true/u);
    const next = await start();
    await until('the next to run it', () => ran.length > 1);
    await next.stop();
    expect(ran).toEqual(['gated', name]);
  },
);

test('a job that waits for Redis to confirm its start is listed as reserved, and can be revoked', async () => {
  const worker = await start({ backend: proxy.url });
  const asked = proxy.hold('command', (command) => isAboutJob(command) && command.includes('test@h'));
  const { id } = await client.sendTask('tasks.job');
  const question = await asked;
  const reserved = await client.control.inspect({ timeout: 60, limit: 1 }).reserved();
  expect(reserved).toMatchObject({ 'test@h': [{ id, time_start: null }] });
  const revoked = client.control.revoke(id, { terminate: true, reply: true, limit: 1, timeout: 60 });
  await until('the worker to know', () => worker.state.revoked.has(id));
  question.pass();
  expect(await revoked).toEqual([{ 'test@h': { ok: `terminate: ${id}` } }]);
  await until('it to be gone', async () => (await redis.command('HLEN', 'unacked')) === 0);
  await worker.stop();
  expect(ran).toEqual([]);
});

test('a unique task that is revoked while it takes its key does not run', async () => {
  const worker = await start({ broker: proxy.url });
  let calls = 0;
  const second = (command: readonly string[]): boolean =>
    command[0] === 'EVALSHA' && command.includes('tasks.unique') && (calls += 1) === 2;
  // The first call acquires the key, and the second releases it.
  const asked = proxy.hold('command', second);
  const result = await client.sendTask('tasks.unique');
  const question = await asked;
  worker.state.revoked.add(result.id);
  question.pass();
  await expect(result.get({ timeout: 60 })).rejects.toThrow(/revoked/u);
  await worker.stop();
  expect(ran).toEqual([]);
});

test('a running task is still listed, aborted and requeued after another task with the same id has finished', async () => {
  const worker = await start();
  await client.sendTask('tasks.named', { args: ['long'], taskId: 'same' });
  await until('the first to run', () => ran.includes('long'));
  await client.sendTask('tasks.named', { args: ['short'], taskId: 'same' });
  await until('the second to have ended', () => lines.some((line) => line.includes('tasks.named[same] succeeded')));
  const active = await client.control.inspect({ timeout: 60, limit: 1 }).active();
  expect(active).toMatchObject({ 'test@h': [{ id: 'same', args: ['long'] }] });
  await worker.stop('cold');
  await until('the first to hear of it', () => ran.includes('told to end'));
  await expectPutBack([
    'WARNING Task tasks.named[same] is still running as the worker exits; it is not acknowledged yet',
  ]);
});
