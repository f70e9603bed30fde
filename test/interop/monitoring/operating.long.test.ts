/** An operator's actions through the API and the CLI, with real workers, on a manager that has no app module. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { z } from 'zod';
import { Celeriac } from '../../../src/index.ts';
import type * as documents from '../../../src/manager/api/documents.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { API_KEYS, keyOf } from '../../support/job-api.ts';
import { launch, python, startPythonWorker, startWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const MAIN = join(root, 'dist', 'cli', 'main.js');
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_TEST_')));
const folder = tempFolder();

const redis = useRedis();
let broker: string;
let app: Celeriac;
let port: number;

beforeAll(() => {
  const settings = { celeriac_manager_api_keys: API_KEYS, celeriac_manager_tasks: ['tasks.*'] };
  writeFileSync(join(folder, 'settings.json'), JSON.stringify(settings));
});
beforeEach(() => {
  broker = redis.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
});

const celeriac = (args: readonly string[], ready: RegExp | null) =>
  launch(process.execPath, [MAIN, '--workdir', folder, '-b', broker, ...args], env, ready);

/** Starts a manager without an app module and without a result backend. */
async function startManager(...flags: string[]): Promise<void> {
  port = await freePort();
  await celeriac(['--config', './settings.json', 'manager', '--port', String(port), ...flags], /ready at/u);
}

async function queuesCommand(...args: string[]): Promise<[code: number | null, output: string]> {
  const command = await celeriac(['queues', ...args], null);
  return [await command.ended, command.output()];
}

async function ask(path: string, body?: unknown): Promise<Record<string, unknown>> {
  const response = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, {
    headers: { ...keyOf('root'), 'content-type': 'application/json' },
    ...(body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }),
  });
  return { status: response.status, ...((await response.json()) as object) };
}

const waiting = async (query = '') =>
  ((await ask(`/waiting${query}`)) as z.output<typeof documents.WaitingTaskList>).tasks;
const workers = async () => ((await ask('/cluster/workers')) as z.output<typeof documents.WorkerList>).workers;
const result = (id: unknown) => app.asyncResult(String(id)).get({ timeout: 60 });

test("the API lists scheduled tasks of Python and celeriac workers, only celeriac's can start early, and a revoke survives a Python worker's restart", async () => {
  const options = { celery: '5.6', args: ['-P', 'solo', '-Q', 'legacy', '-n', 'py@h'] } as const;
  const [first] = await Promise.all([
    startPythonWorker({ broker }, options),
    startWorker({ broker }, { args: ['-n', 'node@h'] }),
    startManager(),
    python(
      { broker },
      `for queue in ('celery', 'legacy'):
    echo.apply_async(['4111'], argsrepr="('ann',)", countdown=3000, queue=queue, task_id=queue)
echo.apply_async([1], queue='unserved', task_id='queued')`,
    ),
  ]);
  await until('both to be scheduled', async () => (await waiting('?state=scheduled')).some(({ worker }) => worker));
  await until('ours to be parked', async () => (await waiting()).some((task) => task.can_start));
  expect(await waiting('?search=ANN')).toMatchObject([
    { id: 'legacy', queue: 'legacy', state: 'scheduled', args: "('ann',)", is_in_worker: true, can_start: false },
    { id: 'celery', queue: 'celery', state: 'scheduled', args: "('ann',)", is_in_worker: false, sent_at: null },
  ]);
  expect(await waiting('?search=4111')).toEqual([]);
  expect((await queuesCommand('tasks', 'legacy'))[1]).toMatch(
    /legacy +legacy +scheduled in py@h .* tasks\.echo \('ann',\)/u,
  );
  expect(await ask('/cluster/queues')).toMatchObject({
    queues: [{ name: 'celery' }, { name: 'legacy', consumers: ['py@h'] }, { name: 'unserved', queued: 1 }],
  });

  expect(await ask('/waiting/legacy/start', {})).toMatchObject({
    status: 400,
    detail: expect.stringContaining('a Python worker keeps it in memory'),
  });
  expect(await queuesCommand('start', 'celery')).toEqual([0, 'Task celery is now at the front of queue celery.\n']);
  expect(await result('celery')).toBe('4111');
  expect(await ask('/waiting/celery/start', {})).toMatchObject({ status: 404 });

  expect(await ask('/waiting/revoke', { ids: ['legacy', 'queued'] })).toMatchObject({ not_found: [] });
  await first.stop();
  // The next worker did not receive the revoke.
  const next = await startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'legacy,unserved'] });
  await until('both to be discarded', () => next.output().match(/Discarding revoked task/gu)?.length === 2);
  expect(next.output()).not.toContain('succeeded');
  expect(await waiting()).toEqual([]);
});

test("a task that is started early still obeys its limit, and changing the limit's rate keeps its concurrency", async () => {
  const fixture = join(root, 'test', 'fixtures', 'apps', 'console.mjs');
  await Promise.all([startWorker({ broker }, { app: fixture }), startManager()]);
  const send = (taskId: string, more = {}) => app.sendTask('exports.render', { args: ['acme'], taskId, ...more });
  await send('running');
  await send('later', { countdown: 3000 });
  await until('it to be parked', async () => (await waiting()).some((task) => task.can_start));
  expect(await ask('/waiting/later/start', {})).toMatchObject({ status: 403 });
  await app.control.startWaiting('later');
  await until('it to wait for the limit', async () => (await waiting('?state=limited')).length === 1);
  expect(await ask('/cluster/queues/celery/sample')).toMatchObject({ names: [{ name: 'exports.render', count: 1 }] });

  expect(await ask('/cluster/limits/renderer', { concurrency: 5, rate: 'often' })).toMatchObject({ status: 400 });
  await ask('/cluster/limits/renderer', { rate: '100/s' });
  expect(await ask('/cluster/limits')).toMatchObject({ limits: [{ concurrency: 1, rate: '100/s' }] });
  await ask('/cluster/limits/renderer', { concurrency: 2 });
  await until('it to run', async () => (await waiting()).length === 0);
});

test('an admin sends tasks, finds workers that send no events, enables their events, and resizes pools', async () => {
  await Promise.all([
    startManager(),
    startWorker({ broker }, { args: ['-n', 'a@h', '-P', 'prefork', '-c', '1'] }),
    startPythonWorker({ broker }, { args: ['-n', 'b@h', '-c', '1', '-Q', 'legacy'] }),
    startPythonWorker({ broker }, { args: ['-n', 'c@h', '--autoscale', '2,1', '-E', '-Q', 'scaled'] }),
  ]);
  expect(await workers()).toMatchObject([
    { language: 'node', sends_events: false, pool_size: 1, can_resize: true },
    { language: 'python', sends_events: null, pool_size: 1, can_resize: true },
    { language: 'python', sends_events: null, autoscale: { min: 1, max: 2 } },
  ]);
  for (const queue of ['legacy', 'scaled']) {
    const sent = await ask('/cluster/send-task', { name: 'tasks.add', args: [1], kwargs: { y: 424242 }, queue });
    expect([sent['warnings'], await result(sent['task_id'])]).toEqual([[], 424243]);
  }
  expect(await ask('/cluster/send-task', { name: 'other.task' })).toMatchObject({ status: 403 });
  expect(await ask('/cluster/send-task', { name: 'tasks.add', queue: 'unacked' })).toMatchObject({ status: 400 });
  expect((await ask('/cluster/send-task', { name: 'tasks.add', queue: 'typo' }))['warnings']).toEqual([
    'it waits in queue typo, which no responding worker consumes',
  ]);
  await until('the silent worker to be noticed', async () => (await workers())[1]?.sends_events === false);
  const { warnings } = (await ask('/cluster/warnings')) as z.output<typeof documents.WarningList>;
  expect(warnings.filter(({ kind }) => kind !== 'other').map(({ kind, subject }) => [kind, subject])).toEqual([
    ['unconsumed-queue', 'typo'],
    ['no-events', 'a@h'],
    ['no-events', 'b@h'],
  ]);

  const [grown] = await Promise.all([
    ask('/cluster/workers/b@h/pool', { size: 2 }),
    ask('/cluster/workers/a@h/pool', { size: 2 }),
    ask('/cluster/workers/c@h/pool', { max: 3 }),
    ask('/cluster/enable-events', { workers: ['a@h', 'b@h'] }),
  ]);
  expect(grown).toMatchObject({ message: 'The pool of b@h now has size 2.' });
  expect(await workers()).toMatchObject([
    { sends_events: true, pool_size: 2 },
    { sends_events: true, pool_size: 2, concurrency: 2 },
    { sends_events: true, autoscale: { min: 1, max: 3 } },
  ]);
  expect(await ask('/cluster/workers/b@h/pool', { size: 1 })).toMatchObject({
    message: 'The pool of b@h now has size 1.',
  });
  expect(await ask('/cluster/workers/c@h/pool', { min: 4 })).toMatchObject({ status: 400 });

  const audit = JSON.stringify(await app.broker.command('XRANGE', 'celeriac:audit', '-', '+'));
  for (const action of ['sendTask', 'resizePool', 'enableEvents']) expect(audit).toContain(action);
  expect(audit).not.toContain('424242');
});

test('manager --enable-events enables events on a worker that starts later', async () => {
  await startManager('--enable-events');
  const worker = await startWorker({ broker });
  await until('its events to be on', () => worker.output().includes('Events of group {task} enabled by remote'));
  expect(await ask('/cluster/workers')).toMatchObject({ keeps_events_on: true, workers: [{ sends_events: true }] });
  expect(await ask('/jobs')).toMatchObject({ status: 501 });
});

test('a unique task that is started early keeps its key, and runs once', async () => {
  await startWorker({ broker }, { app: join(root, 'test', 'fixtures', 'apps', 'limits.mjs') });
  const [log, gate] = [join(folder, 'runs'), join(folder, 'gate')];
  const send = (more = {}) => app.sendTask('unique.join', { args: [log, 'key', gate], ...more });
  const { id } = await send({ countdown: 3000 });
  const scheduled = async () => (await app.control.listWaiting({ state: 'scheduled' })).tasks;
  await until('it to be parked', async () => (await scheduled()).some(({ canStart }) => canStart));
  const duplicate = await send();
  await until('the duplicate to wait', async () => (await scheduled()).length === 2);
  await expect(app.control.startWaiting(duplicate.id)).rejects.toThrow('cannot be started now');
  await app.control.startWaiting(id);
  writeFileSync(gate, '');
  expect(await Promise.all([result(id), result(duplicate.id)])).toEqual(['key', 'key']);
  expect(readFileSync(log, 'utf8').match(/^\+/gmu)).toHaveLength(1);
});
