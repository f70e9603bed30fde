/** A broadcast message runs on every worker, both celeriac and Python. */
import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SEPARATOR } from '../../../src/broker/base/keys.ts';
import { Broadcast, Celeriac, type SendOptions } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { untilHearing } from '../../support/hearing.ts';
import { python, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

/** A fanout exchange without `Broadcast`. Celery's clients declare it, and therefore publish to it. */
const QUEUES = { celery: {}, all: { exchange: 'everybody', exchange_type: 'fanout' } };

const server = useRedis();
let url: string;
let redis: RedisPort;
let ours: RunningWorker[];
let theirs: RunningWorker;
let client: Celeriac;
let file: string;
/** How many runs each file of marks must show. */
const expectedRuns = new Map<string, number>();

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(
    new Celeriac('client', {
      broker_url: url,
      result_backend: url,
      task_queues: { ...QUEUES, news: new Broadcast('news') },
    }),
  );
  const env = { INTEROP_BROADCAST: 'news' };
  [theirs, ...ours] = await Promise.all([
    startPythonWorker({ broker: url }, { app: 'broadcast_app', args: ['-P', 'solo'] }),
    startWorker({ broker: url }, { env, args: ['-n', 'one@%h'] }),
    startWorker({ broker: url }, { env, args: ['-n', 'two@%h', '-P', 'solo'] }),
    startWorker({ broker: url }, { settings: { task_queues: QUEUES }, args: ['-n', 'all@%h'] }),
  ]);
  await untilHearing(client, theirs);
});
afterAll(async () => {
  for (const worker of [...ours, theirs]) {
    expect(await worker.stop()).toBe(0);
    expect(worker.output()).not.toMatch(/CRITICAL|Unrecoverable|Traceback/);
  }
  // All workers have finished, so a late duplicate would show now.
  for (const [marks, count] of expectedRuns) expect(runs(marks)).toBe(count);
  // As in kombu, a broadcast queue and its binding are deleted when the worker stops.
  expect(await redis.command('EXISTS', '_kombu.binding.news')).toBe(0);
});
const folder = tempFolder();
beforeEach(() => {
  file = join(folder, randomUUID());
});

const runs = (marks = file): number => (existsSync(marks) ? readFileSync(marks, 'utf8').trim().split('\n').length : 0);
const mark = (options: SendOptions, task = 'tasks.mark'): Promise<unknown> =>
  client.sendTask(task, { args: [file, 'x'], ...options });

async function expectRuns(count: number): Promise<void> {
  await until(`${count} runs`, () => runs() >= count);
  expectedRuns.set(file, count);
  expect(runs()).toBe(count);
}

async function expectNothingHeld(): Promise<void> {
  const held = async (): Promise<string[]> =>
    ((await redis.command('KEYS', '*')) as string[]).filter((key) => /^(unacked(_index)?|bcast.*)$/.test(key));
  await until('nothing held', async () => (await held()).length === 0);
}

test("each worker has its own broadcast queue, bound in kombu's format", async () => {
  const bindings = (await redis.command('SMEMBERS', '_kombu.binding.news')) as string[];
  expect(bindings).toHaveLength(3);
  for (const binding of bindings) {
    const [key, pattern, queue] = binding.split(SEPARATOR);
    expect([key, pattern]).toEqual(['celery', '']);
    expect(queue).toMatch(/^bcast\.[0-9a-f-]{36}$/);
  }
});

test('a broadcast from TypeScript runs on all celeriac and Python workers', async () => {
  await mark({ queue: 'news' });
  await expectRuns(3);
  await expectNothingHeld();
});

test('a broadcast with acks_late or a countdown runs on all workers', async () => {
  await mark({ queue: 'news' }, 'tasks.mark_late');
  await expectRuns(3);
  await mark({ queue: 'news', countdown: 0.5 });
  await expectRuns(6);
  await expectNothingHeld();
});

test('celeriac workers run the broadcast copies that a Python client pushes to lists instead of publishing', async () => {
  const program = `
from kombu.common import Broadcast
app.conf.task_queues = [Broadcast('news')]
app.send_task('tasks.mark', args=[${JSON.stringify(file)}, 'x'], queue='news')`;
  await python({ broker: url }, program);
  // Python workers do not read those lists, so 2 of 3 copies run. See src/broker/fetching/fanout-consumer.ts.
  await expectRuns(2);
  const left = (await redis.command('KEYS', 'bcast.*')) as string[];
  expect(left).toHaveLength(1);
  await redis.command('DEL', ...left);
});

test('a Python client reaches a celeriac worker through a fanout exchange it declares', async () => {
  const program = `app.send_task('tasks.mark', args=[${JSON.stringify(file)}, 'x'], queue='all')`;
  await python({ broker: url }, program, { task_queues: QUEUES });
  await expectRuns(1);
});

test("a broadcast task's result comes from one of the workers", async () => {
  const result = await client.sendTask<string>('tasks.who', { queue: 'news' });
  expect(await result.get({ timeout: 60 })).toMatch(/^(one|two|python)@/);
});
