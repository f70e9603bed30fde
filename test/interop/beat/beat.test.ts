/** `celeriac beat` and `worker -B` as processes, with Python workers and clients. */
import { beforeEach, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readEntries } from '../../../src/beat/entries.ts';
import { Celeriac, crontab } from '../../../src/index.ts';
import { toWireOptions } from '../../../src/tasks/options/send-options.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, launch, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');

const server = useRedis();
let url: string;
let folder: string;
beforeEach(() => {
  url = server.freshDb();
  folder = tempFolder();
});

/** Returns a schedule whose task appends a line to a file on each run. */
const marking = (): Record<string, unknown> => ({
  beat_schedule: { mark: { task: 'tasks.mark', schedule: 0.2, args: [join(folder, 'marks'), 'x'] } },
});
const marks = (): number =>
  existsSync(join(folder, 'marks')) ? readFileSync(join(folder, 'marks'), 'utf8').split('\n').length - 1 : 0;

async function startBeat(
  args: readonly string[],
  ready: RegExp | null = /beat: Starting\.\.\./,
): Promise<RunningWorker> {
  const main = join(root, 'dist', 'cli', 'main.js');
  const app = join(root, 'test', 'fixtures', 'apps', 'interop.mjs');
  const env = {
    ...process.env,
    INTEROP_BROKER: url,
    INTEROP_BACKEND: url,
    INTEROP_SETTINGS: JSON.stringify(marking()),
  };
  return launch(process.execPath, [main, '-A', app, 'beat', '-s', join(folder, 'schedule'), ...args], env, ready);
}

test('Celery and celeriac build the same beat entries from the same schedule', () => {
  const printed = execFileSync(findPython() as string, [join(root, 'test', 'support', 'python', 'beat_entries.py')]);
  const app = new Celeriac('entries', {
    beat_schedule: {
      interval: { task: 'tasks.add', schedule: 30, args: [16, 16] },
      fraction: { task: 'tasks.add', schedule: 0.5, kwargs: { x: 1, y: null } },
      daily: { task: 'tasks.echo', schedule: 86_400, relative: true, args: ['x'], options: { queue: 'q' } },
      cron: {
        task: 'other.task',
        schedule: crontab({ minute: '*/15', hour: '8-18', day_of_week: 'mon-fri' }),
        options: { expires: 60, priority: 3, time_limit: 5, headers: { h: 'v' } },
      },
    },
  });
  const add = app.task('tasks.add', (x: unknown, y: unknown) => [x, y]);
  app.addPeriodicTask(10, add.s(2, 2));
  app.addPeriodicTask(10, add.signature({ args: [2], kwargs: { y: 3 } }), { expires: 5 });
  app.addPeriodicTask(crontab({ hour: 7, minute: 30 }), add.s('a'), { args: ['b'], name: 'named', queue: 'other' });
  const ours = readEntries(app).map(({ name, options, schedule, ...entry }) => [
    name,
    { ...entry, schedule: String(schedule), options: toWireOptions(options) },
  ]);
  expect(Object.fromEntries(ours)).toEqual(JSON.parse(printed.toString()));
});

test('a Python worker runs the tasks that celeriac beat sends, and SIGTERM stops beat cleanly', async () => {
  const python = await startPythonWorker({ broker: url });
  const beat = await startBeat(['-l', 'info']);
  await until('it runs again and again', () => marks() > 3);
  expect(await beat.stop()).toBe(0);
  expect(beat.output()).toContain(`    . db -> ${join(folder, 'schedule')}\n`);
  expect(beat.output()).toContain(': INFO/MainProcess] Scheduler: Sending due task mark (tasks.mark)\n');
  const { entries } = JSON.parse(readFileSync(join(folder, 'schedule'), 'utf8')) as {
    entries: { mark: { totalRunCount: number } };
  };
  await until('all that was sent has run', () => marks() >= entries.mark.totalRunCount);
  expect(await python.stop()).toBe(0);
});

test('beat answers `celery inspect ping` if remote control is enabled', async () => {
  const ping = (name: string): string =>
    execFileSync(findPython() as string, ['-m', 'celery', '-b', url, 'inspect', 'ping', '-t', '60', '-d', name], {
      encoding: 'utf8',
    });
  const beat = await startBeat(['-l', 'info', '--enable-remote-control', '-n', 'beat1@here']);
  expect(beat.output()).toContain('    . remote control -> beat1@here\n');
  // A ping that arrives before beat has subscribed is lost, and Celery would wait a minute for its reply.
  const { control } = autoClose(new Celeriac('client', { brokerUrl: url }));
  await until('beat to subscribe', async () => (await control.ping({ destination: ['beat1@here'] })).length === 1);
  expect(ping('beat1@here')).toMatch(/beat1@here: OK\s+pong/u);
  expect(await beat.stop()).toBe(0);
});

test.each(['SIGINT', 'SIGHUP'] as const)('beat saves its schedule and exits with 0 on %s', async (signal) => {
  const beat = await startBeat(['-l', 'info']);
  await beat.kill(signal);
  expect(await beat.ended).toBe(0);
  expect(existsSync(join(folder, 'schedule'))).toBe(true);
});

test('beat retries an unreachable broker, and can be stopped meanwhile', async () => {
  url = 'redis://127.0.0.1:1/0';
  const beat = await startBeat(['-l', 'info'], /beat: Connection error: .*Trying again/);
  expect(await beat.stop()).toBe(0);
});

test('a pidfile prevents a second beat from starting', async () => {
  const pidfile = join(folder, 'pid');
  const beat = await startBeat(['-l', 'info', '--pidfile', pidfile]);
  const second = await startBeat(['--pidfile', pidfile], null);
  expect(await second.ended).toBe(73);
  expect(second.output()).toContain("Seems we're already running?");
  await beat.stop();
  expect(existsSync(pidfile)).toBe(false);
});

test.each([
  [['-S', 'no.such.Scheduler'], 1, 'there is no "no.such.Scheduler"'],
  [['max_loop_intervall=3'], 2, 'did you mean "beat_max_loop_interval"?'],
  [['--max-interval', 'long'], 2, 'It must be a number of seconds'],
])('beat rejects the arguments %j', async (args, code, message) => {
  const beat = await startBeat(args, null);
  expect(await beat.ended).toBe(code);
  expect(beat.output()).toContain(message);
});

test('worker -B sends periodic tasks, and exits with an error if its beat fails', async () => {
  const settings = marking();
  const schedule = join(folder, 'embedded');
  const worker = await startWorker({ broker: url }, { settings, args: ['-B', '-s', schedule] });
  await until('it runs what it sends', () => marks() > 2);
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).toContain('beat: Starting...');
  expect(existsSync(schedule)).toBe(true);

  writeFileSync(schedule, 'SQLite format 3\0');
  const failing = await startWorker({ broker: url }, { settings, args: ['-B', '-s', schedule], awaitReady: false });
  expect(await failing.ended).toBe(1);
  expect(failing.output()).toContain('The beat of this worker has failed, so the worker stops');
});
