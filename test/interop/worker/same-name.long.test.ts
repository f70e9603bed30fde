/** A celeriac worker and a Python worker with the same node name, as on one host without `-n`. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { examine } from '../../../src/cli/doctor/examine.ts';
import { Celeriac, PythonError, startWorker } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, launch } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const PYTHONPATH = join(import.meta.dirname, '..', '..', 'support', 'python');
const NAME = 'celery@h';
const log: string[] = [];
const server = useRedis();
let app: Celeriac;
let worker: { stop(): Promise<unknown> };
let running: string;
let queued: string;
let prefetched: string;

async function startPython(url: string): Promise<void> {
  const options = ['-n', NAME, '-l', 'info', '-P', 'threads', '-c', '1', '--prefetch-multiplier', '1'];
  await launch(
    findPython() as string,
    ['-m', 'celery', '-A', 'one_queue_app', 'worker', ...options, '-Q', 'celery,python'],
    { ...process.env, PYTHONPATH, INTEROP_BROKER: url, INTEROP_BACKEND: url },
    / ready\./u,
  );
}

beforeAll(async () => {
  const url = server.freshDb();
  await startPython(url);
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(log) });
  app.task('cart.empty', (module: string | null) => {
    throw module === null ? new Error('empty') : new PythonError('CartError', ['empty'], { module });
  });
  worker = autoClose(await startTestWorker(app, { queues: ['celery', 'node'], hostname: NAME }));
});

test("Python raises an error as the app's own class only if the error names a module that Python has imported", async () => {
  const names = [];
  for (const module of ['one_queue_app', 'not_imported', null]) {
    const failed = await app.sendTask('cart.empty', { args: [module], queue: 'node' });
    await expect(failed.get({ timeout: 60 })).rejects.toThrow(/empty/u);
    const read = await app.sendTask('py.error_class', { args: [failed.id], queue: 'python' });
    names.push(await read.get({ timeout: 60 }));
  }
  expect(names).toEqual(['one_queue_app.CartError', 'celery.exceptions.CartError', 'celery.exceptions.Error']);
});

test('tasks wait for a busy Python worker with the same node name, and celeriac warns once about the name', async () => {
  running = (await app.sendTask('py.only', { args: [300], queue: 'python' })).id;
  await until('the task runs', async () => (await app.why(running, { timeout: 5 })).place === 'running');
  // This fills the Python worker's prefetch, so the next messages stay in their queues.
  prefetched = (await app.sendTask('py.only', { queue: 'python' })).id;
  await until('it is prefetched', async () => (await app.broker.command('LLEN', 'python')) === 0);
  queued = (await app.sendTask('py.only', { queue: 'python' })).id;
  const shared = await app.sendTask('py.only');
  for (const task of ['nobody.knows', 'nobody.else'])
    await expect((await app.sendTask(task)).get({ timeout: 60 })).rejects.toThrow(/NotRegistered/u);
  expect([await shared.state(), await app.broker.command('LLEN', 'celery')]).toEqual(['PENDING', 1]);
  expect(log.filter((line) => line.includes('also named'))).toEqual([expect.stringContaining('-n node@%h')]);
});

test('why and doctor use the replies of both same-named workers, and doctor reports the duplicate name', async () => {
  expect(await app.why(running, { timeout: 5 })).toMatchObject({ place: 'running', worker: { name: NAME } });
  // A Python worker does not say what keeps it from taking a message.
  expect(await app.why(queued, { timeout: 5 })).toMatchObject({
    consumers: [NAME],
    waitsFor: { kind: 'slot', isUnconfirmed: true },
    summary: expect.stringContaining(`and waits to be taken by ${NAME}.`),
  });
  expect(await app.why(prefetched, { timeout: 5 })).toMatchObject({
    place: 'reserved',
    waitsFor: { kind: 'slot', isUnconfirmed: true },
    summary: expect.stringContaining('and has not started yet.'),
  });
  const texts = (await examine(app, 2)).map(({ text }) => text);
  expect(texts.filter((text) => text.includes('-Q'))).toEqual([]);
  expect(texts).toContainEqual(expect.stringContaining(`Several workers are named ${NAME}`));
});

test('app.why still finds the Python worker after the same-named celeriac worker has stopped', async () => {
  await worker.stop();
  expect(await app.why(running, { timeout: 5 })).toMatchObject({ place: 'running', worker: { name: NAME } });
});

test('a worker warns if another worker with its name starts later', async () => {
  const [url, lines] = [server.freshDb(), [] as string[]];
  const first = autoClose(new Celeriac('shop', { brokerUrl: url }));
  first.configure({ logger: keepingLogger(lines) });
  autoClose(await startWorker(first, { hostname: NAME }));
  await startPython(url);
  await until('it warns', () => lines.some((line) => line.includes(`also named ${NAME}`)));
});
