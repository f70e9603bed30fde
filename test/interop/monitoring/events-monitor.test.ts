/**
 * Compares `celeriac events` with `celery events` on the same Python worker, and tests the live view in a real
 * terminal.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { writeFileSync, readFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, launch, startPythonWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const main = join(root, 'dist', 'cli', 'main.js');
const server = useRedis();
let broker: string;
let app: Celeriac;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  broker = server.freshDb();
  env = {
    ...process.env,
    INTEROP_BROKER: broker,
    INTEROP_BACKEND: broker,
    PYTHONPATH: join(root, 'test', 'support', 'python'),
  };
  await startPythonWorker({ broker }, { args: ['-P', 'solo', '-E'] });
  app = autoClose(new Celeriac('events', { brokerUrl: broker, resultBackend: broker }));
});

/** Rewrites Celery's output to one line per event, escaping line breaks as `\x0a` like celeriac. */
const inOneLine = (output: string): string => output.replace(/\n(?!\S+ \[|$)/gu, String.raw`\x0a`);

/** Returns the lines that contain any of the words, without the receiver's own timestamp. */
const linesOf = (output: string, words: readonly string[]): string[] =>
  inOneLine(output)
    .split('\n')
    .filter((line) => words.some((word) => line.includes(word)))
    .map((line) => line.replace(/local_received=[\d.]+, /u, ''));

test('events --dump prints the same lines as Celery, and the raw events with --json', async () => {
  const ready = /starting capture/u;
  const ours = await launch(process.execPath, [main, '-b', broker, 'events', '--dump'], env, ready);
  const json = await launch(process.execPath, [main, '-b', broker, 'events', '--dump', '--json'], env, null);
  const python = [
    findPython() ?? '',
    ['-W', 'ignore', '-m', 'celery', '-A', 'interop_app', 'events', '--dump'],
  ] as const;
  // Celery shifts each timestamp by the difference between the sender's zone and the reader's, so it reads in the sender's.
  const theirs = await launch(python[0], python[1], { ...env, TZ: 'Asia/Tokyo' }, ready);
  await until('all hear heartbeats', () => [ours, theirs, json].every((each) => /heartbeat/u.test(each.output())));
  const added = await app.sendTask('tasks.add', { args: [2, 3] });
  expect(await added.get({ timeout: 60 })).toBe(5);
  const failed = await app.sendTask('tasks.fail', { args: ['no'] });
  await failed.get({ timeout: 60, propagate: false });
  const ids = [added.id, failed.id];
  await until('all have heard all', () =>
    [ours, theirs].every((each) => /task failed: .*ValueError: no\\x0a, utcoffset/u.test(inOneLine(each.output()))),
  );
  expect(linesOf(ours.output(), ids)).toEqual(linesOf(theirs.output(), ids));
  expect(linesOf(ours.output(), ids).length).toBeGreaterThanOrEqual(6);
  // The monitors subscribed at different times, so one may have missed the other's first heartbeat.
  const heartbeats = (each: RunningWorker): string[] => linesOf(each.output(), [' heartbeat: active=']);
  await until('a heartbeat told alike', () => heartbeats(ours).some((line) => heartbeats(theirs).includes(line)));

  await until('JSON of the last', () => json.output().includes('task-failed'));
  const events = json
    .output()
    .trim()
    .split('\n')
    // Warnings come from stderr, and are not JSON.
    .filter((line) => !line.startsWith('warning: '))
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  expect(events).toContainEqual(
    expect.objectContaining({ type: 'task-succeeded', uuid: added.id, result: '5', runtime: expect.any(Number) }),
  );
  expect(await ours.stop()).toBe(0);
  expect(await json.stop()).toBe(0);
});

test('events --camera periodically calls a function with the cluster state', async () => {
  const folder = tempFolder();
  const [camera, film] = [join(folder, 'camera.mjs'), join(folder, 'film')];
  writeFileSync(
    camera,
    `import { appendFileSync } from 'node:fs';
     export const shoot = (state) => appendFileSync(${JSON.stringify(film)}, [...state.workers.keys()].join() + ' ' + state.taskCount + '\\n');`,
  );
  const args = [main, '-b', broker, 'events', '--camera', `${camera}:shoot`, '-F', '0.1', '-r', '20/s'];
  const shooting = await launch(process.execPath, args, env, /Taking snapshots/u);
  await until('a picture of the worker', () => existsSync(film) && readFileSync(film, 'utf8').includes('python@'));
  await (await app.sendTask('tasks.add', { args: [1, 1] })).get({ timeout: 60 });
  await until('a picture of the task', () => readFileSync(film, 'utf8').includes(' 1\n'));
  expect(await shooting.stop()).toBe(0);
});

test('events --camera logs the errors of the camera, and exits with an error if its last call fails', async () => {
  const camera = join(tempFolder(), 'camera.mjs');
  writeFileSync(camera, `export default () => { throw new Error('no film'); };`);
  const args = [main, '-b', broker, 'events', '--camera', camera, '-F', '0.1'];
  const shooting = await launch(process.execPath, args, env, /The camera failed: no film[^]*The camera failed/u);
  expect(await shooting.stop()).toBe(69);
});

test('events --camera --detach runs in the background until SIGTERM', async () => {
  const folder = tempFolder();
  const [camera, film, pidfile] = [join(folder, 'camera.mjs'), join(folder, 'film'), join(folder, 'pid')];
  writeFileSync(
    camera,
    `import { appendFileSync } from 'node:fs';
     export const shoot = () => appendFileSync(${JSON.stringify(film)}, 'click\\n');`,
  );
  const args = ['events', '-c', `${camera}:shoot`, '--freq', '0.1', '--detach', '--pidfile', pidfile, '-l', 'error'];
  execFileSync(process.execPath, [main, '-b', broker, ...args], { env });
  await until('a picture', () => existsSync(film));
  process.kill(Number(readFileSync(pidfile, 'utf8')), 'SIGTERM');
  await until('its end', () => !existsSync(pidfile));
});

test('the live view shows workers and tasks, handles key presses, and restores the terminal on exit', async () => {
  // Python provides a pseudo-terminal, and forwards its standard input to it.
  const pty = `import os, pty, sys, fcntl, termios, struct, threading
pid, fd = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], sys.argv[1:])
fcntl.ioctl(fd, termios.TIOCSWINSZ, struct.pack('HHHH', 30, 120, 0, 0))
def type_in():
    for key in iter(lambda: os.read(0, 1), b''):
        os.write(fd, key)
threading.Thread(target=type_in, daemon=True).start()
try:
    while True:
        sys.stdout.buffer.write(os.read(fd, 4096)); sys.stdout.flush()
except OSError:
    pass
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))`;
  const args = ['-c', pty, process.execPath, main, '-b', broker, 'events'];
  const view = await launch(findPython() ?? '', args, env, /celeriac events/u, 'pipe');
  const screen = (): string => view.output().split('\u001b[H').at(-1) ?? '';
  await until('the worker is shown', () => /python@\S+ +online/u.test(screen()));
  const { id } = await app.sendTask('tasks.echo', { args: ['seen'] });
  await until('the task is shown', () => screen().includes(id) && screen().includes('SUCCESS'));
  const type = (keys: string): void => void view.child.stdin?.write(keys);
  type('j');
  await until('the task is selected', () => /Selected: name=tasks\.echo .*result='seen'/u.test(screen()));
  type('i');
  await until('its page', () => screen().includes(`Task details for ${id}`));
  // The view waits only one second for the worker's reply, so retry.
  while (!/flagged as revoked/u.test(screen())) {
    const from = view.output().length;
    type(' c');
    await until('an answer', () => /flagged as revoked|No replies received/u.test(view.output().slice(from)));
  }
  type(' q');
  expect(await view.ended).toBe(0);
  expect(view.output().trimEnd().endsWith('\u001b[?25h\u001b[?1049l')).toBe(true);
});

test('the live view exits with 69 and suggests --dump if there is no terminal', async () => {
  const refused = await launch(process.execPath, [main, '-b', broker, 'events'], env, null);
  expect([await refused.ended, refused.output()]).toEqual([
    69,
    expect.stringContaining('needs a terminal; use --dump'),
  ]);
});
