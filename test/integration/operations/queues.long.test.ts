/** Listing, pausing and resuming queues, with real workers. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, expect, test } from '@jest/globals';
import { Celeriac, chain, chord, type QueueStatus } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const module = join(root, 'test', 'fixtures', 'apps', 'limits.mjs');
const server = useRedis();
let url: string;
let redis: RedisPort;
let app: Celeriac;
let log: string;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  app = autoClose(new Celeriac('queues', { brokerUrl: url, resultBackend: url }));
  log = join(tempFolder(), 'runs');
});

function worker(name: string, settings = {}): Promise<RunningWorker> {
  return startWorker(
    { broker: url },
    { app: module, settings, args: ['-n', `${name}@test`, '-c', '4', '-Q', 'celery,other'] },
  );
}

const send = (task: string, key: string, wait: string | number = 0, options = {}) =>
  app.sendTask(task, { args: [log, key, wait], ...options });

/** The keys of the runs that have begun. */
function started(): string[] {
  const lines = existsSync(log) ? readFileSync(log, 'utf8').split('\n') : [];
  return lines.filter((line) => line.startsWith('+')).map((line) => line.split(' ')[2] as string);
}

async function status(queue = 'celery'): Promise<QueueStatus> {
  return (await app.control.listQueues()).find(({ name }) => name === queue) as QueueStatus;
}

async function celeriac(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [join(root, 'dist/cli/main.js'), '-b', url, 'queues', ...args]))
    .stdout;
}

test('listQueues reports task counts by state, the age of the oldest message, and the consumers', async () => {
  await worker('a', { task_dead_letter_queue: 'failed' });
  const gate = closedGate();
  await app.sendTask('limits.fails');
  for (let i = 0; i < 5; i += 1) await send('limits.by_key_late', 'same', gate.path);
  await send('limits.none', 'later', 0, { countdown: 3600 });
  const wanted = { queued: 0, scheduled: 1, limited: 3, reserved: 2, deadLetters: 1 };
  await until('all to be in their places', async () =>
    JSON.stringify(await status()).includes(JSON.stringify(wanted).slice(1, -1)),
  );
  expect(await status()).toMatchObject({ consumers: ['a@test'], oldest: { isExact: true }, pausedSince: null });

  await send('limits.none', 'lost', 0, { queue: 'tpyo' });
  await until('the message to age', async () => Number((await status('tpyo')).oldest?.seconds) >= 1);
  await redis.command('RPUSH', 'tpyo', envelope());
  expect(await status('tpyo')).toMatchObject({ queued: 2, consumers: [], oldest: { seconds: 0, isExact: false } });
  await until("Python's message to age", async () => Number((await status('tpyo')).oldest?.seconds) >= 1);
  expect(await celeriac()).toMatch(
    /^QUEUE .*\ncelery +0 +1 +3 +2 +1 +\d+s +a@test\nother( +0){5} +- +a@test\ntpyo +2( +0){4} +>\d+s +none\n$/u,
  );
});

test('no worker starts a task from a paused queue, not even a new worker, and each task runs once after the resume', async () => {
  await Promise.all([worker('a'), worker('b')]);
  const gate = closedGate();
  const keys = Array.from({ length: 600 }, (_, i) => `k${i}`);
  const running = await send('limits.by_key_late', 'running', gate.path);
  const results = await Promise.all(keys.map((key, i) => send(i % 3 === 0 ? 'limits.by_key' : 'limits.none', key, 20)));
  await until('tasks to run', () => started().length > 10);
  expect(await app.control.pauseQueue('celery')).toMatchObject({
    wasPaused: false,
    confirmed: ['a@test', 'b@test'],
    unconfirmed: [],
  });
  const before = started().length;
  const { queued, limited, reserved } = await status();
  expect([queued + limited + before, reserved]).toEqual([keys.length + 1, 1]);

  gate.open();
  await running.get({ timeout: 60 });
  const { id } = await send('limits.none', 'new');
  expect(await app.why(id)).toMatchObject({ place: 'queued', waitsFor: { kind: 'queue-resume' } });
  const late = await worker('c');
  expect(late.output()).toContain('Queue "celery" is paused');
  await (await send('limits.none', 'other', 0, { queue: 'other' })).get({ timeout: 60 });
  expect(started().slice(before)).toEqual(['other']);

  expect(await celeriac('resume', 'celery')).toBe(
    'Queue "celery" is resumed.\nThese workers consume it again: a@test, b@test, c@test.\n',
  );
  await Promise.all([...results, app.asyncResult(id)].map((result) => result.get({ timeout: 60 })));
  expect(started().toSorted()).toEqual([...keys, 'running', 'new', 'other'].toSorted());
  expect(await celeriac('resume', 'celery')).toBe('Queue "celery" was not paused.\n');
});

test('a paused queue starts no tasks that waited for an ETA or a limit, even on a worker without remote control', async () => {
  await worker('a', { worker_enable_remote_control: false, celeriac_recovery_interval: 0.2 });
  const gate = closedGate();
  const limited = await Promise.all([1, 2, 3].map(() => send('limits.by_key', 'same', gate.path)));
  const parked = await send('limits.none', 'parked', 0, { countdown: 3600 });
  await until('all to be in their places', async () => started().length === 2 && (await status()).scheduled === 1);
  expect(await celeriac('pause', 'celery')).toContain('These celeriac workers start none of its tasks: a@test.');
  const now = Date.now() / 1000;
  const [tag] = (await redis.command('ZRANGE', 'celeriac:parked:celery', 0, 0)) as [string];
  for (const key of ['celeriac:parked:celery', 'unacked_index']) await redis.command('ZADD', key, now, tag);
  gate.open();
  await Promise.all(limited.slice(0, 2).map((result) => result.get({ timeout: 60 })));
  await (await send('limits.none', 'other', 0, { queue: 'other' })).get({ timeout: 60 });
  expect(await status()).toMatchObject({ scheduled: 1, limited: 1, pausedSince: expect.any(Date) });
  await app.control.resumeQueue('celery');
  await Promise.all([...limited, parked].map((result) => result.get({ timeout: 60 })));
});

test('queues pause reports a suspended worker as unconfirmed, and that worker applies the pause when it wakes up', async () => {
  const frozen = await worker('a');
  await frozen.kill('SIGSTOP');
  await expect(celeriac('pause', 'celery', '-t', '0.2')).rejects.toMatchObject({
    code: 69,
    stderr: expect.stringContaining('did not confirm it: a@test'),
  });
  await frozen.kill('SIGCONT');
  expect(await app.control.pauseQueue('celery')).toMatchObject({
    wasPaused: true,
    confirmed: ['a@test'],
    unconfirmed: [],
  });
});

test('a purge fails the chords and chains that wait for a purged task, and leaves other tasks pending', async () => {
  await worker('a');
  const gate = closedGate();
  const task = (queue: string) => app.signature('limits.by_key', { args: [log, 'same', gate.path], queue });
  const echo = app.signature('tasks.echo');
  const ofLimited = await chord([task('celery'), task('celery'), task('celery')], echo).applyAsync();
  await until('a part to wait for the limit', async () => (await status()).limited === 1);
  const ofQueued = await chord([task('idle').set({ priority: 6 })], echo).applyAsync();
  const next = await chain(task('idle'), echo).applyAsync();
  const alone = await task('idle').applyAsync();
  expect(await app.control.purge({ queues: ['celery', 'idle'] })).toBe(4);
  gate.open();
  for (const { id } of [ofLimited, ofQueued, next])
    await expect(app.asyncResult(id).get({ timeout: 60 })).rejects.toThrow('purged');
  expect(await redis.command('ZCARD', 'celeriac:history:purged')).toBe(4);
  expect([await alone.state(), await redis.command('KEYS', '*purging*')]).toEqual(['PENDING', []]);
});
