/** Teams migrate task by task: on one queue each message waits for a worker that runs its task. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, type AsyncResult } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, launch, startWorker, type CeleryVersion, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const PYTHONPATH = join(import.meta.dirname, '..', '..', 'support', 'python');
const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  client = autoClose(new Celeriac('client', { broker_url: url, result_backend: url }));
});

const startNode = (settings: Record<string, unknown> = {}): Promise<RunningWorker> =>
  startWorker({ broker: url }, { args: ['-c', '2'], settings });
const startPython = (version: CeleryVersion = 'today'): Promise<RunningWorker> =>
  launch(
    findPython(version) as string,
    ['-m', 'celery', '-A', 'one_queue_app', 'worker', '-l', 'info', '-n', 'python@%h', '-P', 'threads', '-c', '2'],
    { ...process.env, PYTHONPATH, INTEROP_BROKER: url, INTEROP_BACKEND: url },
    / ready\./,
  );
const send = (task: string, count: number, args: unknown[] = []): Promise<AsyncResult[]> =>
  Promise.all(Array.from({ length: count }, () => client.sendTask(task, { args })));
const hosts = async (results: readonly AsyncResult[]): Promise<string[]> =>
  Promise.all(results.map(async (result) => String(await result.get({ timeout: 120 })).split('@')[0] as string));

describe.each(['today', '5.6'] as const)('a queue shared with Celery (%s)', (version) => {
  const run = findPython(version) === undefined ? test.skip : test;

  run("each task runs on a worker that has it, and celeriac logs nothing about Python's tasks", async () => {
    const [node, python] = await Promise.all([startNode(), startPython(version)]);
    const theirs = await send('py.only', 40, [0.02]);
    const ours = await send('tasks.who', 40);
    expect(await hosts(theirs)).toEqual(theirs.map(() => 'python'));
    expect(await hosts(ours)).toContain('node');
    expect(await node.stop()).toBe(0);
    expect(await python.stop()).toBe(0);
    expect(node.output()).not.toContain('py.only');
    // No message was requeued or received twice.
    expect(python.output().match(/Task py\.only\[[^\]]*\] received/gu)).toHaveLength(40);
    expect(await redis.command('EXISTS', 'celery', 'unacked', keys.quarantine)).toBe(0);
  });
});

test("a stopped Python worker's tasks stay queued until it returns, and do not block celeriac's tasks", async () => {
  const [node, python] = await Promise.all([startNode(), startPython()]);
  await until('it is known what Python runs', async () => (await redis.command('EXISTS', keys.tasks('celery'))) === 1);
  expect(await python.stop()).toBe(0);
  const theirs = await send('py.only', 10);
  const queued = async (): Promise<string[]> => (await redis.command('LRANGE', 'celery', 0, -1)) as string[];
  // The celeriac worker briefly takes the first messages before it requeues them.
  let waiting: string[] = [];
  await until('they lie there', async () => (waiting = await queued()).length === 10);
  const ours = await send('tasks.who', 5);
  expect(await hosts(ours)).toEqual(ours.map(() => 'node'));
  expect(await queued()).toEqual(waiting);
  await startPython();
  expect(await hosts(theirs)).toEqual(theirs.map(() => 'python'));
  expect(await node.stop()).toBe(0);
});

test('a task fails with NotRegistered if no worker has it, or its only worker has been dead for celeriac_neighbour_memory', async () => {
  const node = await startNode({ celeriac_neighbour_memory: 4 });
  const notRegistered = async ([result]: readonly AsyncResult[]): Promise<void> => {
    await expect((result as AsyncResult).get({ timeout: 60 })).rejects.toThrow(/NotRegistered/);
  };
  await notRegistered(await send('nobody.1', 1));
  const python = await startPython();
  await notRegistered(await send('nobody.2', 1));
  const theirs = await send('py.only', 1);
  expect(await hosts(theirs)).toEqual(['python']);
  await python.kill();
  await notRegistered(await send('py.only', 1));
  expect(await node.stop()).toBe(0);
});
