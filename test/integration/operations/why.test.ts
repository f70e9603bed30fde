/** `why` for a task in each place, with a real worker. */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { RunRecords } from '../../../src/broker/leases/run-records.ts';
import { Celeriac, chain, chord, JobManager, type TaskPlace, type Whereabouts } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const module = join(root, 'test', 'fixtures', 'apps', 'limits.mjs');
const node = expect.stringMatching(/^node@/u);
const server = useRedis();
let url: string;
let redis: RedisPort;
let app: Celeriac;

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  app = autoClose(new Celeriac('why', { brokerUrl: url, resultBackend: url }));
  const settings = { task_dead_letter_queue: 'failed' };
  await startWorker({ broker: url }, { app: module, settings, args: ['-c', '20'] });
});

/** Sends a task of limits.mjs that runs until the gate at `path` opens. */
async function send(task: string, key: string, path: string | 0 = 0, options = {}): Promise<string> {
  return (await app.sendTask(task, { args: ['/dev/null', key, path], ...options })).id;
}

async function whyOnceIn(place: TaskPlace, id: string): Promise<Whereabouts> {
  let answer: Whereabouts | undefined;
  await until(`the task to be ${place}`, async () => (answer = await app.why(id, { timeout: 10 })).place === place);
  return answer as Whereabouts;
}

function celeriac(...args: string[]): Promise<{ stdout: string }> {
  return promisify(execFile)(process.execPath, [
    join(root, 'dist/cli/main.js'),
    '-b',
    url,
    '--result-backend',
    url,
    ...args,
  ]);
}

test('why reports a task in a queue without consumers, and suggests starting a worker', async () => {
  await send('limits.none', 'first', 0, { queue: 'tpyo' });
  const id = await send('limits.none', 'second', 0, { queue: 'tpyo' });
  const summary = `Task limits.none[${id}] is in queue "tpyo" with 1 message ahead of it, and no responding worker consumes this queue.`;
  expect(await app.why(id)).toMatchObject({
    place: 'queued',
    ahead: 1,
    consumers: [],
    summary,
    advice: 'Start a worker with -Q tpyo',
  });
  expect(JSON.parse((await celeriac('why', id, '--json')).stdout)).toMatchObject({
    place: 'queued',
    task_id: id,
    waits_for: { kind: 'consumer' },
  });
  await expect(celeriac('result', id, '--timeout', '0.1')).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining(summary),
  });
  await app.control.revoke(id);
  expect(await app.why(id)).toMatchObject({ place: 'queued', willBeDiscarded: 'revoked', advice: null });
});

test('why reports a task with an ETA as scheduled until that time', async () => {
  const eta = new Date(Date.now() + 3_600_000);
  const answer = await whyOnceIn('scheduled', await send('limits.none', 'later', 0, { eta }));
  expect(answer).toMatchObject({
    queue: 'celery',
    consumers: [node],
    waitsFor: { kind: 'time', until: eta },
    advice: null,
  });
});

test('why distinguishes tasks that are running, waiting for a limit, and finished', async () => {
  const gate = closedGate();
  const ids: string[] = [];
  for (let i = 0; i < 4; i += 1) ids.push(await send('limits.by_key', 'acme:1', gate.path));
  const [first, , , last] = ids as [string, string, string, string];
  expect(await whyOnceIn('running', first)).toMatchObject({
    taskName: 'limits.by_key',
    worker: { name: node, isAlive: true },
  });
  expect(await whyOnceIn('limited', last)).toMatchObject({
    ahead: 1,
    waitsFor: { kind: 'limit', name: 'limits.by_key', key: 'acme:1', concurrency: 2, running: 2, rate: null },
  });
  const replies = await app.control.inspect({ limit: 1, timeout: 10 }).queryTask(last);
  expect(Object.values(replies ?? {})).toMatchObject([{ [last]: ['reserved', { name: 'limits.by_key' }] }]);
  gate.open();
  expect(await whyOnceIn('ended', last)).toMatchObject({ state: 'SUCCESS', waitsFor: null });
});

test.each([
  [
    'with its secrets masked',
    'no login at redis://ann:hunter2@db',
    /^ValueError\('no login at redis:\/\/ann:\*+@db'\)\.$/u,
  ],
  ['shortened if it is long', 'word '.repeat(100), /^ValueError\('[a-z ]{188} \[\.{3}\]\.$/u],
])('why includes the error of a failed task, %s', async (_, message, error) => {
  const id = randomUUID();
  const result = { exc_type: 'ValueError', exc_message: [message], exc_module: 'builtins' };
  await redis.command('SET', `celery-task-meta-${id}`, JSON.stringify({ task_id: id, status: 'FAILURE', result }));
  const { summary } = await whyOnceIn('ended', id);
  expect(summary.replace(`Task ${id} has ended with state FAILURE: `, '')).toMatch(error);
});

test('why names the task that holds the unique key for which a duplicate waits', async () => {
  const gate = closedGate();
  const holder = await send('unique.after', 'shop 5', gate.path);
  await whyOnceIn('running', holder);
  const { waitsFor, advice } = await whyOnceIn('limited', await send('unique.after', 'shop 5'));
  expect(waitsFor).toEqual({ kind: 'unique', key: 'unique.after:shop 5', holder });
  expect(advice).toBe(`Look at that task: celeriac why ${holder}`);
  gate.open();
});

test('why explains a dead letter, and reports an id that does not exist as unknown', async () => {
  const { deadLetter, advice } = await whyOnceIn('dead-letter', (await app.sendTask('limits.fails')).id);
  expect(deadLetter?.reason).toContain('always');
  expect(advice).toContain(`dead-letter requeue ${(await app.deadLetters.list())[0]?.id}`);
  expect(await app.why('no such "task"')).toMatchObject({ place: 'unknown', state: 'PENDING', gaveUp: [] });
  await expect(app.why('')).rejects.toThrow('needs the id of a task');
});

test("why names the unfinished header tasks for a chord's body, and the previous task for a chain's step", async () => {
  const gate = closedGate();
  const part = (taskId: string, path: string | 0, options = {}) =>
    app.signature('limits.none', { args: ['/dev/null', 'part', path], taskId, ...options });
  const echo = app.signature('tasks.echo');
  const body = await chord(
    [part('done', 0), part('runs', gate.path), part('stuck', 0, { queue: 'nobody' })],
    echo,
  ).applyAsync();
  await whyOnceIn('ended', 'done');
  await whyOnceIn('running', 'runs');
  await until('the part to be counted', async () => (await app.why(body.id)).summary.includes('1 of 3 parts'));
  const missing = [
    { taskId: 'stuck', place: 'queued' },
    { taskId: 'runs', place: 'running' },
  ];
  for (const id of [body.id, body.parent?.id ?? ''])
    expect(await app.why(id, { timeout: 10 })).toMatchObject({
      place: 'scheduled',
      waitsFor: { kind: 'chord', size: 3, ended: 1, missing },
    });
  const next = await chain(part('before', 0, { queue: 'nobody' }), echo).applyAsync();
  expect((await app.why(next.id)).waitsFor).toEqual({ kind: 'task', taskId: 'before' });
  gate.open();
});

test("why names the previous task of a chain's step whose id needs JSON escapes", async () => {
  const first = app.signature('tasks.echo', { args: [1], taskId: 'first', queue: 'nobody' });
  const next = await chain(first, app.signature('tasks.echo', { taskId: 'Bestellung "für" Zoë' })).applyAsync();
  expect((await app.why(next.id)).waitsFor).toEqual({ kind: 'task', taskId: 'first' });
});

test.each(['why some-id', 'queues', 'queues tasks'])('%s exits with 69 if Redis is unavailable', async (line) => {
  const closed = `redis://127.0.0.1:${await freePort()}`;
  await expect(celeriac('-b', closed, ...line.split(' '))).rejects.toMatchObject({ code: 69 });
});

test('why reports a job as paused, and names the new job after a resume', async () => {
  const manager = new JobManager(app);
  const id = await manager.createJob('tasks.echo', { args: [1], queue: 'jobs' });
  await manager.pauseJob(id);
  expect(await app.why(id)).toMatchObject({ place: 'paused', advice: `Resume it: celeriac jobs resume ${id}` });
  await app.control.addConsumer('jobs');
  await until('the worker to pause the job', async () => (await app.asyncResult(id).state()) === 'PAUSED');
  expect((await app.why(id)).place).toBe('paused');
  await manager.resumeJob(id);
  expect((await whyOnceIn('ended', id)).summary).toContain(
    `was resumed as job ${(await manager.getJob(id)).resumedAs}`,
  );
});

test('why reports a task that a dead worker had taken, and suggests a rerun', async () => {
  const own = server.freshDb();
  const client = autoClose(new Celeriac('why', { brokerUrl: own, resultBackend: own }));
  const worker = await startWorker({ broker: own }, { settings: { celeriac_lease_seconds: 1 } });
  const { id } = await client.sendTask('tasks.sleep_late', { args: [600] });
  await until('the task to run', async () => (await client.why(id)).place === 'running');
  await worker.kill();
  await until('the lease to end', async () => (await client.why(id)).worker?.isAlive === false);
  expect(await client.why(id)).toMatchObject({
    place: 'reserved',
    waitsFor: { kind: 'recovery' },
    summary: expect.stringContaining('which is dead'),
    advice: expect.stringContaining(`celeriac tasks rerun ${id}`),
  });
  await client.history.rerun(id);
  expect(await client.why(id)).toMatchObject({ place: 'queued' });
});

test('why suggests resuming a job that was lost with its worker, or restarting it if it has saved nothing', async () => {
  const own = server.freshDb();
  const client = autoClose(new Celeriac('why', { brokerUrl: own, resultBackend: own }));
  const settings = { celeriac_lease_seconds: 1, task_track_started: true };
  const incidents = join(root, 'test', 'fixtures', 'apps', 'incidents.mjs');
  const worker = await startWorker({ broker: own }, { app: incidents, settings, args: ['-c', '2'] });
  const saved = closedGate().path;
  const saving = await client.sendTask('incidents.early-steps', { args: [saved] });
  const plain = await client.sendTask('incidents.early-job');
  const manager = autoClose(new JobManager(client));
  await until('the jobs to run', async () => (await plain.state()) === 'STARTED' && existsSync(saved));
  // STARTED is stored before the ack. Until then, the message would be recovered, and the job would not be lost.
  await until('the acks', async () => (await new RunRecords(client.broker, new BrokerKeys()).all()).length === 2);
  await worker.kill();
  const adviceFor = async (id: string): Promise<string | null> => {
    let found: Whereabouts | undefined;
    await until(
      'the job to be lost',
      async () => (found = await client.why(id, { timeout: 0.1 })).taskState === 'LOST',
    );
    return (found as Whereabouts).advice;
  };
  expect(await Promise.all([saving.id, plain.id].map(adviceFor))).toEqual([
    `Resume the job, which keeps its finished work: celeriac jobs resume ${saving.id}`,
    `Restart the job: celeriac jobs restart ${plain.id}`,
  ]);
  await Promise.all([manager.resumeJob(saving.id), manager.restartJob(plain.id)]);
  expect(await client.broker.command('LLEN', 'celery')).toBe(2);
});

test('why reports its progress through a long queue, and says when it reaches maxMessages', async () => {
  const id = randomUUID();
  await redis.command(
    'LPUSH',
    'long',
    envelope({ headers: { task: 't', id } }),
    ...Array.from({ length: 10_000 }, () => envelope()),
  );
  const looked: number[] = [];
  const found = await app.why(id, {
    queues: ['long'],
    onProgress: (progress) => {
      if (progress.queue === 'long') looked.push(progress.looked);
    },
  });
  expect([found.place, found.ahead, looked.length, looked.at(-1)]).toEqual(['queued', 0, 11, 10_001]);
  expect(await app.why(id, { queues: ['long'], maxMessages: 2000 })).toMatchObject({
    place: 'unknown',
    summary: `Task ${id} was not found before the search gave up after 2,000 messages of queue "long".`,
  });
});
