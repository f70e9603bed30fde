/** Messages that only Python can run, although their `task` header does not say so, are left to it on a shared queue. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Channel } from '../../../src/broker/channel.ts';
import { examine } from '../../../src/cli/doctor/examine.ts';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, xmap } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const ADOPTED = { celeriacPythonQueues: { celery: ['tasks.add', 'tasks.echo'], node: ['tasks.echo'] } };
const PICKLE = { task_serializer: 'pickle', accept_content: ['json', 'pickle'] };
const keys = new BrokerKeys();
const leaveToOthers = jest.spyOn(Channel.prototype, 'leaveToOthers');
const server = useRedis();
let urls: { broker: string; backend: string };
let log: string[];
let app: Celeriac;

beforeEach(() => {
  const url = server.freshDb();
  urls = { broker: url, backend: url };
  log = [];
  leaveToOthers.mockClear();
});

/** Starts a worker to which `tasks.echo` has moved. Only Python has `tasks.add`. */
async function startNode(settings: Settings = ADOPTED, queues = ['celery']): Promise<void> {
  const { accept_content: acceptContent } = PICKLE;
  app = autoClose(
    new Celeriac('shop', { brokerUrl: urls.broker, resultBackend: urls.backend, acceptContent, ...settings }),
  );
  app.configure({ logger: keepingLogger(log) });
  app.task('tasks.echo', (value: unknown) => `node: ${String(value)}`);
  autoClose(await startTestWorker(app, { queues, hostname: 'node@h' }));
}

const startPython = (settings = {}) => startPythonWorker(urls, { settings, env: { C_FORCE_ROOT: '1' } });

/** Sends from Python, and returns the ids. @param results - an expression for a list of results */
const send = async (results: string, settings = {}, setup = ''): Promise<string[]> =>
  (await python(urls, `${setup}\nprint(json.dumps([each.id for each in ${results}]))`, settings)) as string[];
const resultsOf = (ids: readonly string[]): Promise<unknown[]> =>
  Promise.all(ids.map((id) => app.asyncResult(id).get({ timeout: 60 })));
const queued = async (): Promise<string[]> => (await app.broker.command('LRANGE', 'celery', 0, -1)) as string[];
const deadLetters = (): Promise<unknown> => app.broker.command('XLEN', keys.quarantine);
const doctorSays = async (): Promise<string[]> => (await examine(app, 2)).map(({ text }) => text);

/**
 * Waits until `count` messages are left for Python. Checks that the worker fetched each once and still runs its own
 * tasks.
 */
async function expectLeft(count: number): Promise<void> {
  const isLeft = (raw: string): boolean => raw.includes('"celeriac_needs"');
  await until('all are left', async () => (await queued()).filter(isLeft).length === count);
  const own = await xmap(app.signature('tasks.echo'), [1, 2]).applyAsync();
  expect(await own.get({ timeout: 60 })).toEqual(['node: 1', 'node: 2']);
  const left = leaveToOthers.mock.calls.flatMap(([needed]) => [...needed.keys()]);
  expect(left.filter(({ queue }) => queue === 'celery')).toHaveLength(count);
  expect(await deadLetters()).toBe(0);
}

test.each([
  ['JSON', {}],
  ['pickle', PICKLE],
])('chunks and maps of a Python-only task wait for a Python worker (%s)', async (_name, settings) => {
  const chunks = await send('add.chunks([(n, 1) for n in range(300)], 2).apply_async()', settings);
  await startNode();
  await expectLeft(150);
  const [map] = (await send('[add.starmap([(1, 2), (3, 4)]).apply_async(countdown=1)]', settings)) as [string];
  await expectLeft(151);

  expect(await app.why(chunks[0] as string)).toMatchObject({
    waitsFor: { kind: 'consumer', needs: 'python' },
    summary: expect.stringContaining('waits for a Python worker: the task that it calls is not registered on node@h'),
  });
  expect(await doctorSays()).toContainEqual(
    expect.stringContaining('151 tasks wait for a Python worker (151 of celery.starmap)'),
  );

  await startPython(settings);
  expect((await resultsOf(chunks)).flat()).toEqual(Array.from({ length: 300 }, (_none, n) => n + 1));
  expect(await resultsOf([map])).toEqual([[3, 7]]);
});

test('chunks wait for Python in the default queue, even if their task is routed to another queue', async () => {
  const settings = { task_routes: { 'tasks.add': { queue: 'sums' } } };
  await send('add.chunks([(1, 2), (3, 4)], 1).apply_async()', settings);
  await startNode({ celeriacPythonQueues: { celery: ['tasks.fail'], sums: ['tasks.add'] } });
  await until('the log says why', () => log.some((line) => line.includes('tasks.add needs a Python worker')));
  await expectLeft(2);
});

const withSqlAlchemy = findPython('5.6') === undefined ? test.skip : test;

withSqlAlchemy('a chord with a Python-only body is left for Python to unlock, which preserves its floats', async () => {
  const folder = tempFolder();
  urls.backend = `db+sqlite:///${folder}/results.db`;
  const run = (code: string): Promise<unknown> => python(urls, `from celery import chain, chord\n${code}`, {}, '5.6');
  const body = 'chain(add.s([2.0]), add.s([3.0]))';
  const id = await run(`result = chord([echo.s(1)], ${body}).delay()\nresult.state\nprint(json.dumps(result.id))`);
  await startNode({ ...ADOPTED, celeriacDatabaseResultFormat: 'pickle' });
  await expectLeft(1);

  await startPythonWorker(urls, { celery: '5.6' });
  const result = await run(`print(json.dumps(repr(app.AsyncResult('${String(id)}').get(timeout=60))))`);
  expect(result).toBe("['node: 1', 2.0, 3.0]");
});

test('a worker dispatches the chunks of a Python-only task if Python does not share its queue', async () => {
  await startNode(ADOPTED, ['node']);
  const kwargs = { task: app.signature('tasks.add').toJSON(), it: [[1, 2]], n: 1 };
  await (await app.sendTask('celery.chunks', { kwargs, queue: 'node' })).get({ timeout: 60 });
  expect([(await queued()).length, leaveToOthers.mock.calls]).toEqual([1, []]);
});

test('a celery.map call with a circular argument stays queued for a Python worker', async () => {
  const setup = 'tree = []\ntree.append(tree)';
  await send('[add.starmap([(tree, [])]).delay()]', PICKLE, setup);
  await startNode();
  await expectLeft(1);
});

test('a map in a format that only Python accepts is left for Python, but a migrated task in that format is dead-lettered', async () => {
  await send('[add.starmap([(1, 2)]).delay()]', PICKLE);
  await startNode({ ...ADOPTED, acceptContent: ['json'] });
  await expectLeft(1);
  await send('[echo.delay(1)]', PICKLE);
  await until('that is a dead letter', async () => (await deadLetters()) === 1);
});

test('app.why warns that revoking a call that waits for Python depends on mingle', async () => {
  const [id] = (await send('[add.starmap([(1, 2)]).delay()]')) as [string];
  await startNode();
  await expectLeft(1);
  await app.control.revoke(id);
  await until('it is revoked', async () => (await app.why(id)).willBeDiscarded === 'revoked');
  expect((await app.why(id)).advice).toContain('--without-mingle');
});

test('a celery.map call for a task that no worker has registered fails as in Celery', async () => {
  await startNode();
  const map = await xmap(app.signature('nobody.knows'), [1]).applyAsync();
  await expect(map.get({ timeout: 60 })).rejects.toThrow(/NotRegistered.*nobody\.knows/u);
});

test('a celery.map call that waits for a Python worker does not block later tasks of an ordered queue', async () => {
  await startNode({ ...ADOPTED, celeriacQueueLimits: { celery: { concurrency: 1, keepOrder: true } } });
  const ids = await send('add.chunks([(1, 2), (3, 4)], 1).apply_async()');
  await expectLeft(2);
  await startPython();
  expect(await resultsOf(ids)).toEqual([[3], [7]]);
});

test('a worker requeues a map of an unknown task that waited for a limit, and frees its slot in the limit', async () => {
  const settings = { ...ADOPTED, celeriacQueueLimits: { celery: { concurrency: 1 } } };
  const other = autoClose(new Celeriac('other', { brokerUrl: urls.broker, resultBackend: urls.backend, ...settings }));
  const [started, gate] = [Promise.withResolvers<undefined>(), Promise.withResolvers<undefined>()];
  other.configure({ logger: keepingLogger() });
  other.task('tasks.add', () => (started.resolve(undefined), gate.promise));
  const first = autoClose(await startTestWorker(other, { hostname: 'other@h' }));
  onCleanup(() => gate.resolve(undefined));
  await other.sendTask('tasks.add');
  await started.promise;
  await xmap(other.signature('tasks.add'), [1]).applyAsync();
  await until('the map waits', async () => (await other.broker.command('ZCARD', keys.waiting('celery'))) === 1);
  const stopped = first.stop();
  await startNode(settings);
  gate.resolve(undefined);
  await stopped;
  await expectLeft(1);
});

test('a worker fetches each of 250 protocol 1 messages only once before leaving them for Python', async () => {
  const ids = await send('[add.delay(n, 1) for n in range(250)]', { task_protocol: 1 });
  await startNode();
  await expectLeft(250);
  expect(await doctorSays()).toContainEqual(
    expect.stringContaining('250 tasks wait for a Python worker (250 of tasks.add)'),
  );
  await startPython();
  expect(await resultsOf(ids)).toEqual(ids.map((_id, n) => n + 1));
});

const WITH_OBJECTS =
  '[echo.apply_async([fractions.Fraction(1, 2)], queue=QUEUE), add.starmap([(fractions.Fraction(1), 1)]).delay()]';
const sendObjects = (queue: string, settings = {}): Promise<string[]> =>
  send(WITH_OBJECTS, { ...PICKLE, ...settings }, `import fractions\nQUEUE = '${queue}'`);
const statesOf = (ids: readonly string[]): Promise<unknown[]> =>
  Promise.all(
    ids.map(async (id) => /SUCCESS/u.test(String(await app.broker.command('GET', `celery-task-meta-${id}`)))),
  );
const untilPythonRan = (ids: readonly string[]): Promise<void> =>
  until('Python has run them', async () => (await statesOf(ids)).every(Boolean));

test.each([2, 1])(
  'calls with pickled Python objects wait for Python, even for a migrated task (protocol %i)',
  async (protocol) => {
    const ids = await sendObjects('celery', { task_protocol: protocol });
    await startNode();
    await expectLeft(2);
    await until('the log says why', () => log.some((line) => line.includes('celeriac cannot read its arguments')));
    expect(await app.why(ids[0] as string)).toMatchObject({
      waitsFor: { kind: 'consumer', needs: 'python', isUnreadable: true },
      summary: expect.stringContaining('waits for a Python worker: celeriac cannot read its arguments'),
    });
    expect(await doctorSays()).toContainEqual(expect.stringContaining('2 tasks wait for a Python worker'));

    await startPython({ ...PICKLE, result_serializer: 'pickle' });
    await untilPythonRan(ids);
  },
);

test('a call with pickled Python objects is dead-lettered in a queue that Python does not share', async () => {
  await startNode(ADOPTED, ['node']);
  await sendObjects('node');
  await until('it is a dead letter', async () => (await deadLetters()) === 1);
  expect(log.join('\n')).toContain('the pickle contains the class "fractions.Fraction"');
});

test('without adopt, a call with a Python-only JSON type is left for Python once a Python worker has been seen', async () => {
  const register = `from kombu.utils.json import register_type\nregister_type(complex, 'complex', repr, complex)`;
  await startNode({}, ['celery', 'other']);
  await send('[echo.delay(1j)]', {}, register);
  await until('it is a dead letter', async () => (await deadLetters()) === 1);

  const worker = await startPython();
  // Each unknown task makes the worker ask its peers.
  await until('Python is known', async () => {
    const unknown = await app.sendTask(`nobody.${String(Math.random())}`, { queue: 'other' });
    await unknown.get({ timeout: 60, propagate: false });
    return (await app.broker.command('EXISTS', keys.pythonQueues)) === 1;
  });
  await worker.stop();
  await app.broker.command('DEL', keys.quarantine);
  await send('[echo.delay(1j)]', {}, register);
  await expectLeft(1);
});
