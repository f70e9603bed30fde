/** A Python app's tasks wait for its workers, however long those are down, and the diagnostics report this. */
import { beforeEach, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Broadcast, Celeriac, startWorker, type AsyncResult } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, launch, type RunningWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const PYTHONPATH = join(import.meta.dirname, '..', '..', 'support', 'python');
const ADOPTED = { celeriacPythonQueues: { celery: ['py.only'] } };
const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let client: Celeriac;
let log: string[];

beforeEach(() => {
  url = server.freshDb();
  log = [];
  client = newApp({});
});

function newApp(settings: Settings): Celeriac {
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger(log) });
  return app;
}

/** A worker without the grace period, so that only the rule under test keeps a task from failing. */
async function startNode(settings: Settings, queues: string[]): Promise<void> {
  autoClose(await startTestWorker(newApp(settings), { queues, hostname: 'node0@h' }));
}

const startPython = (queues: string): Promise<RunningWorker> =>
  launch(
    findPython() as string,
    ['-m', 'celery', '-A', 'one_queue_app', 'worker', '-l', 'info', '-n', 'python@h', '-P', 'threads', '-Q', queues],
    { ...process.env, PYTHONPATH, INTEROP_BROKER: url, INTEROP_BACKEND: url },
    / ready\./u,
  );

const fails = (sent: AsyncResult): Promise<void> => expect(sent.get({ timeout: 60 })).rejects.toThrow(/NotRegistered/u);
const waits = (queue: string): string[] =>
  log.filter((line) => line.includes(`needs a Python worker in queue "${queue}"`));

test('a known Python task waits in the queue that Python routes it to, and fails in any other queue', async () => {
  const waiting = await client.sendTask('py.only');
  const others = [await client.sendTask('py.only', { queue: 'other' }), await client.sendTask('nobody.knows')];
  await startNode(ADOPTED, ['celery', 'other']);
  for (const sent of others) await fails(sent);
  await until('the log says why it waits', () => waits('celery').length > 0);

  const adopted = newApp(ADOPTED);
  expect(await adopted.why(waiting.id)).toMatchObject({
    waitsFor: { kind: 'consumer', needs: 'python' },
    summary: expect.stringContaining('waits for a Python worker: it is not registered on node0@h'),
  });
  expect((await client.why(waiting.id)).waitsFor).toEqual({ kind: 'consumer', needs: 'other' });
  expect((await examine(adopted, 2)).map(({ text }) => text)).toContainEqual(
    expect.stringContaining('In queue "celery", 1 task waits for a Python worker (1 of py.only):'),
  );

  await startPython('celery');
  expect(await waiting.get({ timeout: 60 })).toBe('python@h');
  expect([waits('celery').length, waits('other').length]).toEqual([1, 0]);
});

test("a known Python task waits in a queue that Python once consumed, even after that worker's record has expired", async () => {
  const python = await startPython('other');
  await startNode(ADOPTED, ['other']);
  // Each unknown task makes the worker ask its peers.
  await until('Python is known', async () => {
    await fails(await client.sendTask(`nobody.${String(Math.random())}`, { queue: 'other' }));
    return (await client.broker.command('EXISTS', keys.pythonQueues)) === 1;
  });
  await python.stop();
  await client.broker.command('DEL', keys.tasks('other'), keys.workers('other'), keys.pythonTasks('other'));
  const waiting = await client.sendTask('py.only', { queue: 'other' });
  await fails(await client.sendTask('nobody.knows', { queue: 'other' }));
  await until('the log says why it waits', () => waits('other').length > 0);
  expect([await waiting.state(), await client.broker.command('LLEN', 'other')]).toEqual(['PENDING', 1]);
});

test('without adopt, a task waits until 7 days after a Python worker of its queue has reported it', async () => {
  const python = await startPython('celery');
  await startNode({}, ['celery', 'other']);
  const expiry = async (): Promise<number> =>
    Number(await client.broker.command('ZSCORE', keys.pythonTasks('celery'), 'py.only'));
  await until('Python has reported the task', async () => {
    await fails(await client.sendTask(`nobody.${String(Math.random())}`, { queue: 'other' }));
    return (await expiry()) > 0;
  });
  expect(((await expiry()) - Date.now() / 1000) / 86_400).toBeCloseTo(7);
  await python.stop();
  await client.broker.command('DEL', keys.tasks('celery'), keys.workers('celery'));
  const waiting = await client.sendTask('py.only');
  await fails(await client.sendTask('py.only', { queue: 'other' }));
  await until('the log says why it waits', () => waits('celery').length > 0);
  expect((await client.why(waiting.id)).waitsFor).toEqual({ kind: 'consumer', needs: 'python' });

  await client.broker.command('ZADD', keys.pythonTasks('celery'), 1, 'py.only');
  await fails(waiting);
});

test('doctor counts the calls that wait for Python, by task name', async () => {
  const settings = { celeriacPythonQueues: { celery: ['py.a', 'py.b'] } };
  for (const task of ['py.a', 'py.b', 'py.b']) await client.sendTask(task);
  await startNode(settings, ['celery']);
  await until('both tasks are skipped', () => waits('celery').length === 2);
  const adopted = newApp(settings);
  expect((await examine(adopted, 2)).map(({ text }) => text)).toContainEqual(
    expect.stringContaining('3 tasks wait for a Python worker (2 of py.b, 1 of py.a)'),
  );
});

test('a known Python task fails as unregistered if celeriac_neighbour_memory is set explicitly', async () => {
  await client.broker.command('ZADD', keys.pythonTasks('celery'), Date.now() / 1000 + 3600, 'py.only');
  await startNode({ ...ADOPTED, celeriacNeighbourMemory: 600 }, ['celery']);
  await fails(await client.sendTask('py.only'));
});

test('a worker drops its copy of a broadcast Python task without storing a failure', async () => {
  const settings = { celeriacPythonQueues: { news: ['py.only'] }, taskQueues: [new Broadcast('news')] };
  await startNode(settings, ['news']);
  const sender = newApp(settings);
  const listed = await sender.sendTask('py.only', { queue: 'news' });
  await fails(await sender.sendTask('nobody.knows', { queue: 'news' }));
  expect(await listed.state()).toBe('PENDING');
});

test('a new worker leaves unknown tasks to a peer that starts after it, and fails the rest after 15 s', async () => {
  const [theirs, unknown] = [await client.sendTask('late.task'), await client.sendTask('nobody.knows')];
  const startedAt = performance.now();
  autoClose(await startWorker(newApp({}), { hostname: 'first@h' }));
  await until(
    'the first worker has asked its peers',
    async () => (await client.broker.command('EXISTS', keys.workers('celery'))) === 1,
  );
  const late = newApp({});
  late.task('late.task', () => 'ran');
  autoClose(await startWorker(late, { hostname: 'late@h' }));
  expect(await theirs.get({ timeout: 60 })).toBe('ran');
  await fails(unknown);
  expect(performance.now() - startedAt).toBeGreaterThanOrEqual(15_000);
});
