/**
 * Kills the worker of a resumed job between two of its writes. While the job's message awaits recovery, a manager that
 * is unaware of celeriac pauses the job and resumes it. The job still gets an outcome under each of its ids, and its chord ends.
 */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { STORE } from '../../../../src/backend/redis/scripts.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { ACK } from '../../../../src/broker/holding/scripts.ts';
import { Celeriac, chain, chord, JobManager, type AsyncResult } from '../../../../src/index.ts';
import { STANDARD_KEYS as keys } from '../../../../src/features/jobs/store/format/keys.ts';
import { RESUME } from '../../../../src/features/jobs/store/access/action-scripts.ts';
import { END } from '../../../../src/features/jobs/store/access/transition-scripts.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../../support/processes.ts';
import { calls, Proxy, pushes, type Instant, type Matcher } from '../../../support/proxy.ts';
import { closesRecord } from '../../../support/split-end.ts';
import { until } from '../../../support/until.ts';

const dist = join(import.meta.dirname, '..', '..', '..', '..', 'dist', 'index.js');
const module = join(tempFolder(), 'app.mjs');

/** The lease never ends by itself, so the test decides when the message is recovered. */
const SOURCE = `
import { Celeriac } from ${JSON.stringify(dist)};
const url = process.env.INTEROP_BROKER;
export const app = new Celeriac('jobs', { brokerUrl: url, resultBackend: url, celeriacLeaseSeconds: 600, celeriacRecoveryInterval: 0.1 });
const double = (item) => {
  if (item < 0) throw new Error('negative');
  return item * 2;
};
app.task('double', { bind: true }, async (task, items) =>
  (await task.processWithCheckpoints(items, double, { every: 1, collect: true })).results);
app.task('snoozing', { bind: true, acksLate: true }, async (task) => {
  await task.step('charge', async () => (await app.backend()).redis.command('INCR', 'charges'));
  if (task.request.eta === null) throw task.snooze(0);
});
app.task('endless', { bind: true, job: true }, async (task, n) => {
  const message = await task.waitFor('message ' + n);
  await task.step('handle', async () => (await app.backend()).redis.command('RPUSH', 'handled', message));
  if (n < 2) throw await task.replace(app.signature('endless', { args: [n + 1] }));
});
app.task('body', (results) => results);
`;

const brokerKeys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;
let client: Celeriac;

beforeAll(async () => {
  await writeFile(module, SOURCE);
  url = server.freshDb();
  redis = testPort(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  for (const script of [STORE, RESUME]) await redis.command('SCRIPT', 'LOAD', script.lua);
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});

const start = (broker: string, name: string): Promise<RunningWorker> =>
  startWorker({ broker }, { app: module, args: ['-n', `${name}@%h`, '--without-mingle'] });
const has = async (id: string, field: string): Promise<boolean> =>
  (await redis.command('HEXISTS', keys.record(id), field)) === 1;
const stateOf = (id: string): Promise<string> => client.asyncResult(id).state();

/** Marks a job as paused, as older Python managers do after they have revoked it. */
async function mark(id: string): Promise<void> {
  await redis.command('SET', keys.legacyMeta(id), JSON.stringify({ paused: true }));
}

/** Resumes a job as those managers do: only if it has a checkpoint, and without its arguments. */
async function resume(id: string, as: string): Promise<boolean> {
  const checkpoint = (await redis.command('GET', keys.checkpoint(id))) as string | null;
  if (checkpoint === null) return false;
  const { data } = JSON.parse(checkpoint) as { data: unknown };
  const kwargs = { resume_from_checkpoint: data, _job_metadata: { metadata: { resumed_from: id } } };
  await client.sendTask('double', { kwargs, taskId: as });
  return true;
}

/** Sends the job `first` in a chord, and resumes it as `second`. Both stay paused. */
async function pauseTwice(items: readonly number[]): Promise<AsyncResult> {
  await Promise.all(['first', 'second'].map(mark));
  const job = client.signature('double', { kwargs: { items, _job_metadata: {} } }).set({ taskId: 'first' });
  const joined = await chord([job], client.signature('body')).applyAsync();
  await until('the first job to pause', async () => (await stateOf('first')) === 'PAUSED');
  await resume('first', 'second');
  await until('the second job to pause', async () => (await stateOf('second')) === 'PAUSED');
  await until('its message to be acknowledged', async () => (await redis.command('EXISTS', 'unacked')) === 0);
  return joined;
}

/** Resumes the job as `third`, kills its worker at the instant, and starts another worker. */
async function killAt(instant: Instant, matches: Matcher, items: readonly number[]) {
  const victim = await start(proxy.url, 'victim');
  const joined = await pauseTwice(items);
  const [instance] = (await redis.command('ZRANGE', brokerKeys.members, 0, -1)) as [string];
  const held = proxy.hold(instant, matches);
  await resume('second', 'third');
  await held;
  await victim.kill();
  await start(url, 'survivor');
  return { joined, endLease: () => redis.command('ZADD', brokerKeys.members, 'XX', 1, instance) };
}

async function expectEnded(ids: readonly string[], status: string): Promise<void> {
  for (const id of ids) await until(`job ${id} to end`, () => has(id, 'ended'));
  await until('no message to be left', async () => (await redis.command('EXISTS', 'unacked', 'celery')) === 0);
  for (const id of ids)
    expect(await redis.command('HMGET', keys.record(id), 'ended_as', 'held_at')).toEqual([status, null]);
}

const stores =
  (state: string, id: string): Matcher =>
  (command) =>
    (calls(STORE)(command) || calls(END)(command)) &&
    command.includes(`celery-task-meta-${id}`) &&
    command.some((word) => word.includes(state));
const closes: Matcher = (command) => closesRecord(command) && command.includes(keys.record('third'));

test.each<[string, Instant, Matcher]>([
  ['has taken over the checkpoint, but not the arguments', 'reply', calls(RESUME)],
  ['is about to store its result', 'command', stores('SUCCESS', 'third')],
  ['has stored its result under its own id only', 'reply', stores('SUCCESS', 'third')],
  ['has stored its result under one of its two earlier ids', 'reply', stores('SUCCESS', 'second')],
  ['has ended, but is not counted in its chord', 'reply', closes],
])('a resumed job completes under all its ids if its worker dies when the job %s', async (_when, instant, matches) => {
  const { joined, endLease } = await killAt(instant, matches, [1, 2]);
  await client.control.revoke('third', { reply: true, limit: 1, timeout: 60 });
  await mark('third');
  let isResumed = await resume('third', 'fourth');
  if (isResumed)
    await until('the resume to be seen', async () => (await has('fourth', 'waits_since')) || has('fourth', 'ended'));
  await endLease();
  await until('the job to be resumed or to have succeeded', async () => {
    isResumed ||= await resume('third', 'fourth');
    return isResumed || (await stateOf('third')) === 'SUCCESS';
  });

  const ids = ['first', 'second', 'third', ...(isResumed ? ['fourth'] : [])];
  await expectEnded(ids, 'completed');
  const results = await Promise.all(ids.map((id) => client.asyncResult(id).get({ timeout: 60, propagate: false })));
  expect(results).toEqual(ids.map(() => [2, 4]));
  expect(await joined.get({ timeout: 60 })).toEqual([[2, 4]]);
});

test("a job's failure reaches its earlier ids and its chord, even if its worker dies while storing it", async () => {
  const { joined, endLease } = await killAt('reply', stores('FAILURE', 'third'), [1, -2]);
  expect(await resume('third', 'fourth')).toBe(true);
  await until('the resumed job to end', () => has('fourth', 'ended'));
  await endLease();

  await expectEnded(['first', 'second', 'third', 'fourth'], 'failed');
  for (const result of [client.asyncResult('first'), client.asyncResult('second'), joined])
    await expect(result.get({ timeout: 60 })).rejects.toThrow('negative');
});

test('the recovered message of a failed job does not fail the chain that the new job has continued', async () => {
  const victim = await start(proxy.url, 'victim');
  const [instance] = (await redis.command('ZRANGE', brokerKeys.members, 0, -1)) as [string];
  const held = proxy.hold('reply', stores('FAILURE', 'first'));
  const job = client.signature('double', { kwargs: { items: [1, -2], _job_metadata: {} } }).set({ taskId: 'first' });
  await chain(job, client.signature('body').set({ taskId: 'last', queue: 'unserved' })).applyAsync();
  await held;
  await victim.kill();
  await start(url, 'survivor');
  const kwargs = { items: [1, 2], original_job_id: 'first', resume_from: null };
  await client.sendTask('double', { kwargs, taskId: 'second' });
  await until('the new job to end', () => has('second', 'ended'));
  await redis.command('ZADD', brokerKeys.members, 'XX', 1, instance);

  await expectEnded(['first'], 'failed');
  expect([await stateOf('last'), await redis.command('LLEN', 'unserved')]).toEqual(['PENDING', 1]);
});

test('a task whose worker dies between its success and the ack does not repeat its steps', async () => {
  const victim = await start(proxy.url, 'victim');
  const [instance] = (await redis.command('ZRANGE', brokerKeys.members, 0, -1)) as [string];
  const held = proxy.hold('command', calls(ACK));
  const { id } = await client.sendTask('snoozing', { eta: new Date(0) });
  await held;
  await victim.kill();
  const survivor = await start(url, 'survivor');
  await redis.command('ZADD', brokerKeys.members, 'XX', 1, instance);
  await until('the second run', () => survivor.output().includes(`[${id}] succeeded`));
  await until('no steps to be left', async () => (await redis.command('EXISTS', keys.results(id))) === 0);
  expect(await redis.command('GET', 'charges')).toBe('1');
});

test('a task with steps whose worker dies between the send of its retry and the ack does not run twice', async () => {
  const victim = await start(proxy.url, 'victim');
  const [instance] = (await redis.command('ZRANGE', brokerKeys.members, 0, -1)) as [string];
  const held = proxy.hold('command', calls(ACK));
  const result = await client.sendTask('snoozing');
  await held;
  await victim.kill();
  const survivor = await start(url, 'survivor');
  await redis.command('ZADD', brokerKeys.members, 'XX', 1, instance);
  await result.get();
  await until('the old message to be dropped', () =>
    survivor.output().includes('but its retry or replacement has been sent'),
  );
  await until('no message to be left', async () => (await redis.command('EXISTS', 'unacked', 'celery')) === 0);
  await until('no mark to be left', async () => String(await redis.command('KEYS', 'celeriac:sent:retry:*')) === '');
  expect(await redis.command('GET', 'charges')).toBe('1');
});

test.each([
  ['before', pushes('endless')],
  ['after', calls(ACK)],
])('a job whose worker dies %s the send of its own replacement handles each value once', async (_, matches) => {
  const manager = new JobManager(client);
  const waitsIn = (name: string) =>
    until(name, async () => (await manager.getJob(id)).waiting?.steps[0]?.name === name);
  const victim = await start(proxy.url, 'victim');
  const [instance] = (await redis.command('ZRANGE', brokerKeys.members, 0, -1)) as [string];
  const id = await manager.createJob('endless', { args: [0] });
  await waitsIn('message 0');
  await until('the suspension', async () => (await redis.command('ZCARD', 'celeriac:parked:celery')) === 1);
  const held = proxy.hold('command', matches);
  await manager.sendToJob(id, 'message 2', 'c');
  await manager.sendToJob(id, 'message 0', 'a');
  await held;
  await victim.kill();
  await start(url, 'survivor');
  await redis.command('ZADD', brokerKeys.members, 'XX', 1, instance);
  await waitsIn('message 1');
  await manager.sendToJob(id, 'message 1', 'b');
  await client.asyncResult(id).get();
  await until('no message to be left', async () => (await redis.command('EXISTS', 'unacked', 'celery')) === 0);
  expect(await redis.command('LRANGE', 'handled', 0, -1)).toEqual(['a', 'b', 'c']);
});
