/** The signal handlers of the app and its libraries run after the shutdown, and no exit ends a task without a log line. */
import { beforeEach, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { launch, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const command = [join(root, 'dist', 'cli', 'main.js'), '-A', join(root, 'test/fixtures/apps/signal-handlers.mjs')];
const folder = tempFolder();
const notesFile = join(folder, 'notes');
const server = useRedis();
let broker: string;
let app: Celeriac;

beforeEach(() => {
  broker = server.freshDb();
  app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  writeFileSync(notesFile, '');
});

function start(args: readonly string[], handlers: string, ready: RegExp): Promise<RunningWorker> {
  const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker, HANDLERS: handlers, NOTES: notesFile };
  return launch(process.execPath, args, env, ready);
}

function notesOf(pid: number): string[] {
  const lines = readFileSync(notesFile, 'utf8').split('\n');
  return lines.filter((line) => line.startsWith(`${pid} `)).map((line) => line.replace(/^\d+ /u, ''));
}

interface Setup {
  readonly pool?: string;
  /** The handlers that the app's module installs, and those that the task installs. */
  readonly early?: string;
  readonly late?: readonly string[];
  readonly flags?: readonly string[];
  readonly nodeFlags?: readonly string[];
}

/** Starts a worker with one running task. `pid` is the process in which the task runs. */
async function busyWorker({ pool = 'async', early = '', late = [], flags = [], nodeFlags = [] }: Setup = {}) {
  const args = ['worker', '-l', 'info', '--without-mingle', '-P', pool, '-c', pool === 'async' ? '2' : '1', ...flags];
  const worker = await start([...nodeFlags, ...command, ...args], early, / ready\./u);
  const gate = closedGate();
  const result = await app.sendTask('gated', { args: [gate.path, late] });
  const pidOfTask = (): number => Number(readFileSync(`${gate.path}.begun`, 'utf8'));
  await until('the task to begin', () => gate.hasBegun() && pidOfTask() > 0);
  const logged = (text: string) => until(`the line "${text}"`, () => worker.output().includes(text));
  return { worker, gate, result, pid: pidOfTask(), logged };
}

test.each([
  ['async', 'SIGTERM', 0],
  ['solo', 'SIGINT', 1],
  ['threads', 'SIGTERM', 0],
] as const)(
  "pool %s: the app's %s handlers run after the running task has finished, and the exit code stays %d",
  async (pool, signal, code) => {
    const { worker, gate, result, logged } = await busyWorker({ pool, early: 'exits,last,once,removed' });
    await worker.kill(signal);
    await logged(`The app's ${signal} handlers run after the shutdown`);
    await until('the shutdown to begin', () => notesOf(worker.pid).includes('shutting down'));
    gate.open();
    expect(await worker.ended).toBe(code);
    expect(await result.state()).toBe('SUCCESS');
    const handled = ['once', 'last', 'exits'].map((kind) => `${kind} ${signal}`);
    expect(notesOf(worker.pid)).toEqual(['shutting down', 'finished', ...handled]);
    expect(worker.output()).not.toMatch(/will terminate all|still running/u);
  },
);

test('signal handlers that a task adds run after the shutdown, even if the task removes all other handlers', async () => {
  const { worker, gate, logged } = await busyWorker({ early: 'last', late: ['replaces', 'exits', 'removed'] });
  await worker.kill('SIGTERM');
  await logged('Warm shutdown');
  gate.open();
  expect(await worker.ended).toBe(0);
  expect(notesOf(worker.pid)).toEqual(['shutting down', 'finished', 'exits SIGTERM']);
});

test('with --reload, a preloaded handler does not end the supervising process before the worker', async () => {
  const preload = ['--import', 'data:text/javascript,process.on("SIGTERM", () => process.exit(0))'];
  const { worker, gate, result, logged } = await busyWorker({ nodeFlags: preload, flags: ['--reload'] });
  await worker.kill('SIGTERM');
  await logged('Warm shutdown');
  expect(worker.child.exitCode).toBeNull();
  gate.open();
  expect(await worker.ended).toBe(0);
  expect(await result.state()).toBe('SUCCESS');
});

test('signal handlers that hang or throw are reported, the other handlers still run, and the process exits', async () => {
  const worker = await start([...command, 'worker', '-l', 'info'], 'hangs,throws,last', / ready\./u);
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).toMatch(/handler of the app failed: Error: cannot disconnect[^]*did not finish within 5 s/u);
  expect(notesOf(worker.pid)).toEqual(['shutting down', 'last SIGTERM']);
});

test("on SIGQUIT, the worker logs the interrupted task, and keeps the exit code that the app's handler sets", async () => {
  const { worker, result } = await busyWorker({ early: 'fails' });
  await worker.kill('SIGQUIT');
  expect(await worker.ended).toBe(7);
  expect(worker.output().split(`gated[${result.id}] is still running as the worker exits`)).toHaveLength(2);
});

test("prefork: a child process runs the app's signal handlers when the worker stops", async () => {
  const { worker, gate, pid, logged } = await busyWorker({ pool: 'prefork', early: 'exits' });
  await worker.kill('SIGTERM');
  await logged('Warm shutdown');
  gate.open();
  expect(await worker.ended).toBe(0);
  expect(notesOf(pid)).toEqual(['finished', 'exits SIGTERM']);
});

test('prefork: a child that gets TERM itself finishes its task, runs its handlers and is replaced', async () => {
  const { worker, gate, result, pid, logged } = await busyWorker({ pool: 'prefork', late: ['last', 'exits'] });
  process.kill(pid, 'SIGTERM');
  await logged('is replaced: it received SIGTERM');
  gate.open();
  await result.get({ timeout: 60 });
  await (await app.sendTask('gated', { args: [gate.path] })).get({ timeout: 60 });
  expect(await worker.stop()).toBe(0);
  expect(notesOf(pid)).toEqual(['finished', 'last SIGTERM', 'exits SIGTERM']);
});

test('prefork: the signal that terminates a revoked task reaches its handlers at once', async () => {
  const flags = ['--', 'celeriac_terminate_grace=0'];
  const { result, pid } = await busyWorker({ pool: 'prefork', late: ['last'], flags });
  await app.control.revoke(result.id, { terminate: true });
  await until('the handler to run', () => notesOf(pid).length > 0);
  expect(notesOf(pid)).toEqual(['last SIGTERM']);
});

test.each([
  ['beat', ['-l', 'info', '-s', join(folder, 'schedule')], /beat: Starting/u],
  ['manager', ['--port', '0', '--open-access'], /open access/u],
])("celeriac %s shuts down before the app's signal handlers run", async (name, args, ready) => {
  const service = await start([...command, name, ...args], 'fails,last', ready);
  expect(await service.stop()).toBe(7);
  expect(service.output()).toContain("The app's SIGTERM handlers run after the shutdown");
});

test("an error in a task's microtask is only logged", async () => {
  const { worker, result, gate, logged } = await busyWorker();
  const { id } = await app.sendTask('untidy');
  await logged(`Uncaught exception left behind by task untidy[${id}]`);
  gate.open();
  expect([await worker.stop(), await result.state()]).toEqual([0, 'SUCCESS']);
});

test('an error outside any task ends the worker, once the running tasks have finished', async () => {
  const { worker, result, gate, logged } = await busyWorker();
  await app.sendTask('crash');
  await logged('get 30 s to finish');
  gate.open();
  expect([await worker.ended, await result.state()]).toEqual([1, 'SUCCESS']);
});

test('the worker logs the ids of running tasks if a task makes the process exit', async () => {
  const { worker, result } = await busyWorker();
  await app.sendTask('exit');
  expect(await worker.ended).toBe(0);
  expect(worker.output()).toContain(`gated[${result.id}] is still running as the worker exits; it is not delivered`);
});

test('startWorker leaves SIGTERM to the host program, and logs the tasks that are interrupted when the program exits', async () => {
  const program = `
    import { startWorker } from ${JSON.stringify(join(root, 'dist', 'index.js'))};
    import { app } from ${JSON.stringify(command[2])};
    await startWorker(app);
    console.log('started');`;
  const host = await start(['--input-type=module', '-e', program], 'exits', /started/u);
  const gate = closedGate();
  const { id } = await app.sendTask('gated', { args: [gate.path] });
  await until('the task to begin', () => gate.hasBegun());
  expect(await host.stop()).toBe(0);
  expect(notesOf(host.pid)).toEqual(['exits SIGTERM']);
  expect(host.output()).toContain(`gated[${id}] is still running as the worker exits`);
});
