/** The history's summaries over HTTP, with a celeriac worker and a Python worker that have Celery's default settings. */
import { beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { z } from 'zod';
import { Celeriac } from '../../../src/index.ts';
import * as documents from '../../../src/manager/api/documents.ts';
import { autoClose, keepForFile, tempFolder, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { launch, startPythonWorker, startWorker } from '../../support/processes.ts';
import { releasedCheckout, testWithRelease } from '../../support/released.ts';
import { until } from '../../support/until.ts';

const SHOP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'console.mjs');
const MAX_TASKS = 40;
const SETTINGS = { celeriacHistoryMaxTasks: MAX_TASKS, celeriacSecretNames: ['iban'] };

const redis = useRedis();
let broker: string;
let api: JobApi;
let client: Celeriac;
/** A client with `task_send_sent_event`. */
let reporting: Celeriac;

beforeAll(async () => {
  broker = redis.freshDb();
  client = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  reporting = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker, taskSendSentEvent: true }));
  api = await startJobApi(broker, SETTINGS);
  await Promise.all([
    startWorker({ broker }, { app: SHOP, args: ['-E', '-Q', 'mails', '-n', 'node@shop'] }),
    startPythonWorker(
      { broker },
      { settings: { result_extended: true }, args: ['-P', 'solo', '-E', '-Q', 'legacy', '-n', 'python@shop'] },
    ),
  ]);
  await whenRecording();
});

async function get<Schema extends z.ZodType>(schema: Schema, path: string): Promise<z.output<Schema>> {
  // Polling must stay below the manager's limit for requests.
  await sleep(100);
  const { status, body, text } = await api.ask(keyOf('vera'), 'GET', path);
  if (status !== 200) throw new Error(text);
  return schema.parse(body);
}

const list = (query: string) => get(documents.PastTaskList, `/history/tasks?${query}`);
const groups = async (query = '') => (await get(documents.ErrorGroupList, `/history/error-groups?${query}`)).groups;
const statistics = (query = '') => get(documents.TaskStatistics, `/statistics/tasks?period=1h&${query}`);
const row = async (name: string, by = 'name') => (await statistics(`by=${by}`)).rows.find((each) => each.name === name);

/** The first sample of the queues is taken after the recorder has subscribed. */
async function whenRecording(): Promise<void> {
  const sinceMs = Date.now();
  await until('the recorder to write', async () => {
    const span = (await client.broker.command('GET', 'celeriac:history:statistics')) as string | null;
    return span !== null && (JSON.parse(span) as { untilMs: number }).untilMs > sinceMs;
  });
}

async function run(sender: Celeriac, name: string, queue: string, calls: unknown[][], kwargs = {}): Promise<string[]> {
  const sent = await Promise.all(calls.map((args) => sender.sendTask(name, { args, kwargs, queue })));
  await Promise.allSettled(sent.map((result) => result.get({ timeout: 60 })));
  const ids = sent.map(({ id }) => id);
  const last = ids.at(-1) ?? '';
  // With so few tasks in the history, the first steps of a task can be trimmed before its success arrives.
  await until('the events', async () => {
    const { steps = [], result } = (await api.app.history.get(last)) ?? {};
    return steps.length >= 3 || result !== undefined;
  });
  return ids;
}

const times = (count: number, ...args: unknown[]): unknown[][] => Array.from({ length: count }, () => args);

test('statistics include queue and wait time for a celeriac worker, but for a Python worker only with task_send_sent_event', async () => {
  await run(client, 'tasks.echo', 'legacy', times(3, 1));
  await until('the Python tasks', async () => (await row('tasks.echo'))?.count === 3);
  const unknown = { count: 3, setting: 'task_send_sent_event' };
  expect(await list('queue=legacy')).toMatchObject({
    total: 0,
    coverage: { missing: [{ what: 'queue', ...unknown }] },
  });
  expect(await statistics('by=queue')).toMatchObject({
    ...{ rows: [], all: { count: 3, wait: null } },
    coverage: {
      missing: [
        { what: 'queue', ...unknown },
        { what: 'wait', ...unknown },
      ],
    },
  });
  const counts = await get(documents.CountsDocument, '/history/counts');
  expect(counts.minutes.filter(({ wait }) => wait !== null)).toEqual([]);
  expect(counts.coverage.missing).toMatchObject([{ what: 'wait', ...unknown }]);

  await client.control.pauseQueue('mails', { timeout: 1 });
  const waiting = await client.sendTask('reports.part', { args: [1], queue: 'mails' });
  const sentAtMs = Date.now();
  // The Python worker runs one task at a time, so they wait for 0, 0.5 and 1 s at least.
  await run(reporting, 'tasks.sleep', 'legacy', times(3, 0.5));
  const pausedSeconds = (Date.now() - sentAtMs) / 1000;
  await client.control.resumeQueue('mails', { timeout: 1 });
  await waiting.get({ timeout: 60 });
  await until('both queues', async () => (await statistics()).all.count === 7);
  expect((await row('mails', 'queue'))?.wait).toBeGreaterThanOrEqual(pausedSeconds);
  expect((await row('legacy', 'queue'))?.wait).toBeGreaterThan(0.4);
  expect((await list('queue=mails')).tasks).toMatchObject([{ id: waiting.id }]);
  expect(await get(documents.Suggestions, '/history/suggestions')).toEqual({
    ...{ names: ['reports.part', 'tasks.echo', 'tasks.sleep'], queues: ['legacy', 'mails'] },
    ...{ workers: ['node@shop', 'python@shop'], is_truncated: false },
  });
});

test('statistics sorted by p95 list the slowest task first, and filters find the tasks that they count', async () => {
  await run(client, 'stock.sync', 'mails', [[]]);
  await until('the retries', async () => (await row('stock.sync'))?.count === 1);
  const { rows, from } = await statistics('sort=p95');
  expect(rows[0]).toMatchObject({ name: 'tasks.sleep', count: 3, failure_rate: 0 });
  expect(rows[0]?.p50).toBeGreaterThanOrEqual(0.475);
  expect(rows.at(-1)).toMatchObject({ name: 'stock.sync', retried: 2, failure_rate: 1, p95: null });
  expect((await list(`name=tasks.sleep&state=finished&since=${from}&min_runtime=0.5`)).total).toBe(3);
  expect((await list('retried=true')).tasks).toMatchObject([{ name: 'stock.sync' }]);
});

test('failures of Python and celeriac workers are kept after successes are trimmed, grouped by origin, and rerun by group', async () => {
  await run(client, 'orders.charge', 'mails', [[1], [2], [3]]);
  const [failed] = await run(client, 'tasks.fail', 'legacy', [[{ customer_iban: 'DE02' }], ['another text']]);
  for (let round = 0; round < 3; round += 1) await run(client, 'mails.send', 'mails', times(MAX_TASKS, 'ann'));
  await until('the first tasks to be trimmed', async () => (await list('name=tasks.sleep')).total === 0);
  // A new manager has nothing in its memory.
  await api.stop();
  api = await keepForFile(() => startJobApi(broker, SETTINGS));
  await whenRecording();

  expect((await list('name=tasks.sleep')).coverage.missing).toContainEqual(
    expect.objectContaining({ what: 'older', setting: 'celeriac_history_max_tasks' }),
  );
  expect([(await row('tasks.sleep'))?.count, (await row('mails.send'))?.count]).toEqual([3, 3 * MAX_TASKS]);
  expect((await statistics()).coverage.gaps).toMatchObject([{ reason: 'no-recorder' }]);
  const [charges, pythons] = await groups();
  expect(charges).toMatchObject({
    ...{ type: 'CardDeclined', count: 3, names: [{ name: 'orders.charge', count: 3 }] },
    origin: { file: expect.stringMatching(/console\.mjs$/u) },
  });
  expect(pythons).toMatchObject({
    count: 2,
    origin: { file: expect.stringMatching(/interop_app\.py$/u), function: 'fail' },
  });
  expect((await list(`group=${pythons?.id}`)).tasks).toContainEqual(
    expect.objectContaining({ id: failed, args: expect.stringContaining("'customer_iban': '********'") }),
  );

  const rerun = (body: object) => api.ask(keyOf('root'), 'POST', '/history/rerun', body);
  expect((await rerun({ filter: { group: pythons?.id } })).body).toMatchObject({ sent: { length: 2 }, refused: [] });
  await until('them to fail again', async () => (await row('tasks.fail'))?.failed === 4);
  expect(await groups('name=tasks.fail')).toMatchObject([{ id: pythons?.id, count: 2 }]);
});

test('a successfully rerun task does not reappear as failed when its success is trimmed from the history', async () => {
  const [id = ''] = await run(client, 'tasks.add', 'legacy', [[1, 'a']]);
  await until('the failure', async () => (await groups('name=tasks.add')).length === 1);
  await api.app.history.rerun(id, { args: [1, 2] });
  await until('the success', async () => (await api.app.history.get(id))?.state === 'SUCCESS');
  for (let round = 0; round < 3; round += 1) await run(client, 'mails.send', 'mails', times(MAX_TASKS, 'ann'));
  await until('the success to be trimmed', async () => (await list('name=tasks.add')).total === 0);
  expect(await client.history.get(id)).toBeNull();
});

test('statistics show depth, rates and time until empty for a queue without worker events', async () => {
  const trend = async () =>
    (await get(documents.QueueStatistics, '/statistics/queues?period=15m&queue=celery')).queues[0];
  // These arrive at once. After a sample in between, the later ones would count as arrivals.
  for (let at = 0; at < 100; at += 1) await client.sendTask('archive.pack', { queue: 'staged' });
  await client.broker.command('RENAME', 'staged', 'celery');
  await until('a sample', async () => (await trend())?.depth === 100);
  await client.sendTask('archive.pack');
  await client.broker.command('RPOP', 'celery', 41);
  await until('the next sample', async () => (await trend())?.depth === 60);
  const { rates, growth, seconds_until_empty: seconds, series } = (await trend()) ?? {};
  expect(rates?.source).toBe('queue');
  expect(Number(rates?.out) / Number(rates?.in)).toBeCloseTo(41);
  expect(seconds).toBeCloseTo(60 / -Number(growth));
  expect([series?.depth[0], series?.depth.includes(100)]).toEqual([null, true]);
});

testWithRelease('managers of 2.0.0 and of this version take over history recording from each other', async () => {
  const checkout = await releasedCheckout();
  const folder = tempFolder();
  writeFileSync(
    join(folder, 'app.mjs'),
    `import { Celeriac } from ${JSON.stringify(join(checkout, 'dist', 'index.js'))};
    export const app = new Celeriac('old', { brokerUrl: '${broker}', resultBackend: '${broker}' });`,
  );
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
  const main = [join(checkout, 'dist', 'cli', 'main.js'), '-A', join(folder, 'app.mjs')];
  // A burst of MAX_TASKS successes can trim the events that name those tasks. A single task keeps its name.
  await run(client, 'mails.send', 'mails', [['ann']]);
  await api.stop();
  const old = await launch(process.execPath, [...main, 'manager', '--open-access', '--port', '0'], env, null);
  await until('the old manager to record', async () => {
    const sent = await client.sendTask('tasks.echo', { args: [1], queue: 'legacy' });
    await sent.get({ timeout: 60 });
    await sleep(300);
    return (await client.history.get(sent.id)) !== null;
  });
  // Only the current manager's settings make this name a secret.
  const { id } = await client.sendTask('tasks.add', { args: [{ iban: 'hunter2' }, 1], queue: 'legacy' });
  await until('the failure', async () => (await client.history.get(id))?.state === 'FAILURE');
  const { stdout } = await promisify(execFile)(process.execPath, [...main, 'tasks', 'list', '--json'], { env });
  expect(stdout).toMatch(/hunter2.*mails\.send/su);
  expect(stdout).toMatch(/hunter2.*sent to ann/su);
  await old.stop();
  api = await keepForFile(() => startJobApi(broker, SETTINGS));
  await whenRecording();
  expect((await list('search=hunter2')).total).toBe(0);
  for (let round = 0; round < 3; round += 1) await run(client, 'mails.send', 'mails', times(MAX_TASKS, 'ann'));
  await until('the events of the old manager to be trimmed', async () => (await list('name=tasks.echo')).total === 0);
  expect((await list('name=tasks.add')).tasks).toMatchObject([{ id, state: 'FAILURE' }]);
});
