/** How the API reports overdue periodic tasks and beat processes. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { readEntries } from '../../../src/beat/entries.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import { Beat } from '../../../src/beat/service.ts';
import { Celeriac, RedBeat } from '../../../src/index.ts';
import type { Condition as Warning } from '../../../src/console/documents.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { keyOf, startJobApi, type JobApi } from '../../support/job-api.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const HOUR_MS = 3_600_000;
const root = keyOf('root');
const folder = tempFolder();
const redis = useRedis();
let api: JobApi;

function beatApp(brokerUrl: string, settings: Record<string, unknown>): Celeriac {
  const app = autoClose(new Celeriac('jobs', { brokerUrl, ...settings }));
  app.configure({ logger: keepingLogger([]) });
  return app;
}

function run(beat: Beat): Beat {
  void beat.run();
  onCleanup(() => beat.stop());
  return beat;
}

const overview = async () =>
  (await api.ask(root, 'GET', '/schedules')).body as { schedules: Record<string, unknown>[]; beat: { state: string } };
/** Returns the warnings, except that no worker runs in these tests, and that the recording may not have begun. */
async function warnings(): Promise<Warning[]> {
  const all = (await api.ask(root, 'GET', '/cluster/warnings')).body['warnings'] as Warning[];
  return all.filter(({ kind, subject }) => kind !== 'no-workers' && subject !== 'history');
}
const beatIs = (state: string) => until(`beat to be ${state}`, async () => (await overview()).beat.state === state);

test.each([
  ['with', true],
  ['without', false],
])(
  "a manager %s the app's schedule reports a remote beat as running, and overdue entries once it stops",
  async (_, hasApp) => {
    const url = redis.freshDb();
    const beatSchedule = { bill: { task: 'bill', schedule: 3600 }, yearly: { task: 'close', schedule: '0 0 1 1 *' } };
    api = await startJobApi(url, hasApp ? { beatSchedule } : {});
    expect((await overview()).beat.state).toBe('unknown');

    // The beat starts three hours ago, and runs the hourly entry once.
    const app = beatApp(url, { beatSchedule, beatScheduleFilename: join(folder, `runs-${String(hasApp)}`) });
    let now = Date.now() - 3 * HOUR_MS - 1000;
    const clocks = { wall: () => now, steady: () => now };
    const earlier = new FileScheduler(app, clocks);
    await earlier.open();
    now += HOUR_MS;
    const beat = run(new Beat(app, new FileScheduler(app, clocks)));
    await beatIs('running');
    await beat.stop();

    const { schedules, beat: status } = await overview();
    expect(status.state).toBe('stopped');
    expect(schedules).toMatchObject([
      {
        name: 'bill',
        can_run: hasApp,
        last_run: new Date(now).toISOString(),
        next_run: new Date(now + HOUR_MS).toISOString(),
      },
      { name: 'yearly', last_run: null, overdue_seconds: null },
    ]);
    expect(schedules[0]?.['overdue_seconds']).toBeGreaterThanOrEqual(3600);
    expect(await warnings()).toMatchObject([
      { kind: 'no-beat', subject: null, affected: 1, summary: expect.stringMatching(/"bill" is 6\d minutes late$/u) },
    ]);
  },
);

test("a manager finds RedBeat entries without configuration, and derives the beat's state from its lock", async () => {
  const url = redis.freshDb();
  api = await startJobApi(url);
  const app = beatApp(url, { beatScheduler: 'redbeat' });
  const redbeat = autoClose(new RedBeat(app));
  for (const name of ['bill', 'never-ran', 'off']) await redbeat.save({ name, task: 'bill', schedule: 3600 });
  const makeLate = (name: string) =>
    app.broker.command('ZADD', 'redbeat::schedule', Date.now() / 1000 - 3600, `redbeat:${name}`);
  for (const name of ['bill', 'off']) await redbeat.reschedule(name, new Date(Date.now() - 2 * HOUR_MS));
  const beat = run(new Beat(app, new RedBeatScheduler(app)));
  await until('both to run', async () => (await app.broker.command('LLEN', 'celery')) === 2);
  expect((await overview()).beat.state).toBe('running');
  expect(await warnings()).toEqual([]);
  await beat.stop();
  // Without the beat's settings, a missing lock alone proves nothing.
  expect([(await overview()).beat.state, await warnings()]).toEqual(['unknown', []]);

  await redbeat.disable('off');
  for (const name of ['bill', 'never-ran', 'off']) await makeLate(name);
  const { schedules, beat: status } = await overview();
  expect(status.state).toBe('stopped');
  expect(schedules.map((entry) => entry['overdue_seconds'] !== null)).toEqual([true, false, false]);
  // A beat that was killed leaves its lock behind.
  await app.broker.command('SET', 'redbeat::lock', 'token');
  expect((await overview()).beat.state).toBe('unknown');
});

test('a manager finds RedBeat entries under a custom prefix, and does not warn if the lock is disabled', async () => {
  const [url, settings] = [redis.freshDb(), { redbeat_key_prefix: 'shop:', redbeat_lock_key: null }];
  api = await startJobApi(url, settings);
  const redbeat = autoClose(new RedBeat(beatApp(url, settings)));
  await redbeat.save({ name: 'bill', task: 'bill', schedule: 3600 });
  expect(await overview()).toMatchObject({
    schedules: [{ name: 'bill', source: 'redbeat' }],
    beat: { state: 'unknown' },
  });
  expect(await warnings()).toEqual([]);
});

test('a manager lists both beat_schedule and RedBeat entries, and warns when only the RedBeat process stops', async () => {
  const [url, prefix] = [redis.freshDb(), { redbeat_key_prefix: 'shop:' }];
  const beatSchedule = { own: { task: 'mail', schedule: 3600 } };
  const settings = { ...prefix, beatSchedule, beatScheduleFilename: join(folder, 'runs-beside') };
  api = await startJobApi(url, settings);
  const app = beatApp(url, settings);
  run(new Beat(app, new FileScheduler(app)));
  await beatIs('running');

  const redbeat = autoClose(new RedBeat(beatApp(url, prefix)));
  await redbeat.save({ name: 'bill', task: 'bill', schedule: 3600 });
  await redbeat.reschedule('bill', new Date(Date.now() - 2 * HOUR_MS));
  const otherApp = beatApp(url, { ...prefix, beatScheduler: 'redbeat' });
  const other = run(new Beat(otherApp, new RedBeatScheduler(otherApp)));
  await until('the entry to run', async () => (await app.broker.command('LLEN', 'celery')) === 1);
  expect((await overview()).beat.state).toBe('running');
  await other.stop();
  await app.broker.command('ZADD', 'shop::schedule', Date.now() / 1000 - 3600, 'shop:bill');

  expect(await overview()).toMatchObject({
    schedules: [
      { name: 'own', source: 'settings' },
      { name: 'bill', source: 'redbeat' },
    ],
    beat: { state: 'stopped', detail: expect.stringContaining("No beat holds redbeat's lock") },
  });
  expect(await warnings()).toMatchObject([
    { kind: 'no-beat', summary: expect.stringMatching(/^A beat has stopped.*"bill" is .* late$/u) },
  ]);
  const statuses = [];
  for (const path of ['own/run', 'bill/run', 'own/disable', 'bill/disable', 'none/disable'])
    statuses.push((await api.ask(root, 'POST', `/schedules/${path}`)).status);
  expect(statuses).toEqual([200, 200, 400, 200, 404]);
});

test("a manager lists a schedule that Python's beat runs, but never marks its entries overdue or sends them", async () => {
  const celeriacPythonBeatSchedule = {
    nightly: { task: 'report', schedule: { __type__: 'crontab', minute: '0', hour: '4' } },
    often: { task: 'poll', schedule: 1 },
    custom: { task: 'moon', schedule: '<FullMoon>' },
  };
  api = await startJobApi(redis.freshDb(), { celeriacPythonBeatSchedule });
  const common = { source: 'python', can_run: false, last_run: null, overdue_seconds: null };
  expect(await overview()).toMatchObject({
    schedules: [
      { ...common, name: 'nightly', next_run: expect.stringContaining('T04:00:00') },
      { ...common, name: 'often', next_run: null },
      { ...common, name: 'custom', schedule: '<FullMoon>' },
    ],
    beat: { state: 'unknown' },
  });
  expect(await warnings()).toEqual([]);
  expect((await api.ask(root, 'POST', '/schedules/often/run')).status).toBe(400);
  expect(readEntries(api.app)).toEqual([]);
});

test('the pages of the schedules reach every entry of redbeat, also beyond the first 1,000', async () => {
  const url = redis.freshDb();
  const settings = { beatScheduler: 'redbeat.RedBeatScheduler' };
  api = await startJobApi(url, settings);
  const redbeat = autoClose(new RedBeat(beatApp(url, settings)));
  const names = Array.from({ length: 1003 }, (_, at) => `tenant-${String(at).padStart(4, '0')}`);
  await Promise.all(names.map((name, at) => redbeat.save({ name, task: 'bill', schedule: 86_400 - at * 10 })));
  const page = async (query: string): Promise<[unknown, string[]]> => {
    const { body } = await api.ask(root, 'GET', `/schedules${query}`);
    return [body['total'], (body['schedules'] as { name: string }[]).map(({ name }) => name)];
  };
  expect(await page('')).toEqual([1003, names.slice(0, 1000)]);
  expect(await page('?offset=1000&limit=2')).toEqual([1003, names.slice(1000, 1002)]);
  expect(await page('?offset=2000')).toEqual([1003, []]);
  expect(await page('?search=T-0000')).toEqual([1, ['tenant-0000']]);
});
