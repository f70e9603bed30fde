/** How a terminate and a cancel end each kind of handler, and the program that it has started. */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chain } from '../../../src/index.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker, type RunningWorker } from '../../support/processes.ts';
import { isReleaseRun } from '../../support/release-run.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'terminated.mjs');
const TASKS = ['terminate', 'cancel'].flatMap((stop) =>
  ['awaits', 'computes', 'blocks', 'feeds', 'feeds-and-blocks'].map((how) => `${stop}.${how}`),
);
const server = useRedis();

interface Run {
  id: string;
  pid: string;
  notes: () => string[];
  /** What the app's TERM handler has noted in the task's process. */
  appNotes: () => string[];
}

const linesOf = (file: string) => readFileSync(file, 'utf8').split('\n').filter(Boolean);

/** Starts a prefork worker, sends each task at the head of a chain, and stops it once its program runs. */
async function stopAll(tasks: readonly string[], env: NodeJS.ProcessEnv) {
  const [broker, folder] = [server.freshDb(), tempFolder()];
  const shop = openShop(broker);
  const { app, jobs } = shop;
  const worker = await startWorker(
    { broker },
    {
      app: APP,
      args: ['-P', 'prefork', '-c', String(tasks.length), '--without-mingle'],
      env: { CELERIAC_TERMINATE_GRACE: '0', CELERY_WORKER_PROC_ALIVE_TIMEOUT: '60', ...env },
    },
  );
  const stop = async (task: string): Promise<Run> => {
    const [id, file] = [randomUUID(), join(folder, task)];
    const lines = () => linesOf(file);
    for (const each of [file, `${file}.app`]) writeFileSync(each, '');
    // No worker consumes the queue of the chain's second task.
    const next = app.signature('next').set({ queue: id });
    await chain(app.signature(task, { args: [file] }).set({ taskId: id }), next).applyAsync();
    await until(`the program of ${task}`, () => lines().length > 0);
    if (task.startsWith('cancel'))
      await until(`STARTED of ${task}`, async () => (await app.asyncResult(id).state()) === 'STARTED');
    await (task.startsWith('cancel') ? jobs.cancelJob(id) : app.control.revoke(id, { terminate: true }));
    // A cancel stores REVOKED at once, so only the log shows that the worker has ended the run.
    await until(`the end of ${task}`, () => worker.output().includes(`Discarding revoked task: ${task}[${id}]`));
    await until(`the state of ${task}`, () => app.asyncResult(id).ready());
    return { id, pid: String(lines()[0]), notes: () => lines().slice(1), appNotes: () => linesOf(`${file}.app`) };
  };
  return { ...shop, worker, runs: await Promise.all(tasks.map(stop)) };
}

/**
 * An orphan stays a zombie where process 1 does not reap it, as in some containers. Without /proc, every process that
 * exists counts as running.
 */
function isRunning(pid: string): boolean {
  try {
    process.kill(Number(pid), 0);
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

describe.each(
  (isReleaseRun ? ['', 'SIGQUIT'] : ['']).flatMap((remap) =>
    ['none', 'exits', 'stays'].map((handler) => [remap, handler]),
  ),
)("with REMAP_SIGTERM=%s and the app's TERM handler: %s,", (remap, handler) => {
  let stopped: Awaited<ReturnType<typeof stopAll>>;
  beforeAll(async () => {
    stopped = await stopAll(TASKS, { REMAP_SIGTERM: remap, TERM_HANDLER: handler });
  });

  test.each(TASKS)('%s is revoked, ends its chain and leaves no program', async (task) => {
    const { app, jobs, worker, runs } = stopped;
    const { id, pid, notes, appNotes } = runs[TASKS.indexOf(task)] as Run;
    await until('the program to end', () => !isRunning(pid));
    // After the shutdown, nothing can follow.
    await worker.stop();
    expect(await app.asyncResult(id).state()).toBe('REVOKED');
    expect(await app.broker.command('LLEN', id)).toBe(0);
    if (task.startsWith('cancel')) expect((await jobs.getJob(id)).status).toBe('cancelled');
    if (task.includes('feeds')) expect(notes()).toEqual([]);
    // A process that outlives TERM has two more seconds, in which a handler can see its program end.
    const mayGoOn = handler === 'stays' && task.endsWith('awaits');
    const fixedNotes = notes().filter((note) => !(mayGoOn && note === 'went on'));
    if (!task.includes('feeds')) expect(fixedNotes).toEqual(['term', 'cleaned']);
    // A blocked process cannot run the app's handler.
    expect(appNotes()).toEqual(handler !== 'none' && /\.(?:awaits|feeds)$/u.test(task) ? ['handled'] : []);
  });
});

test('the next worker revokes a cancelled job that a cold stop has requeued after a late STARTED', async () => {
  const [broker, gate] = [server.freshDb(), closedGate()];
  const { app, jobs } = openShop(broker);
  const options = { app: APP, args: ['--without-mingle'], env: { CELERIAC_TERMINATE_GRACE: '3600' } };
  const worker = await startWorker({ broker }, options);
  const result = await app.sendTask('gated.job', { args: [gate.path] });
  const state = () => app.asyncResult(result.id).state();
  await until('the run', async () => gate.hasBegun() && (await state()) === 'STARTED');
  await jobs.cancelJob(result.id);
  await until('the terminate', () => worker.output().includes(`Terminating ${result.id}`));
  await (await app.backend()).store({ taskId: result.id, state: 'STARTED', result: {} });
  await worker.kill('SIGQUIT');
  await worker.ended;
  expect([await state(), await app.broker.command('LLEN', 'celery')]).toEqual(['STARTED', 1]);
  await startWorker({ broker }, options);
  await until('REVOKED', async () => (await state()) === 'REVOKED');
  expect((await jobs.getJob(result.id)).status).toBe('cancelled');
});

test('a program that ignores TERM is killed, even if the worker shuts down first', async () => {
  const { worker, runs } = await stopAll(['terminate.stubborn'], {});
  expect(await worker.stop()).toBe(0);
  await until('the program to end', () => !isRunning((runs[0] as Run).pid));
});

test('a program gets one TERM if both it and its pool process outlive that', async () => {
  const { runs } = await stopAll(['terminate.outlives'], { TERM_HANDLER: 'stays' });
  const { pid, notes, appNotes } = runs[0] as Run;
  await until('the program to end', () => !isRunning(pid));
  expect([notes(), appNotes()]).toEqual([['term'], ['handled']]);
});

test("in the pool threads, the hard limit stops a program through the task's signal, before its input ends", async () => {
  const [broker, notes] = [server.freshDb(), join(tempFolder(), 'notes')];
  const { app } = openShop(broker);
  await startWorker({ broker }, { app: APP, args: ['-P', 'threads', '-c', '1', '--without-mingle'] });
  writeFileSync(notes, '');
  const result = await app.sendTask('feeds.until_aborted', { args: [notes] });
  await until('the program', () => linesOf(notes).length > 0);
  await app.control.timeLimit('feeds.until_aborted', { hard: 0.001 });
  await expect(result.get({ timeout: 60 })).rejects.toMatchObject({ excType: 'TimeLimitExceeded' });
  await until('the program to end', () => !isRunning(String(linesOf(notes)[0])));
  expect(linesOf(notes).slice(1)).toEqual([]);
});

/** The handlers that leave an error uncaught at an abort, and that error. */
const UNTIDY = [
  ['untidy.progress', 'TaskRevokedError'],
  ['untidy.spawn', 'AbortError'],
  ['untidy.listener', 'RangeError'],
];

describe.each(['async', 'solo', 'prefork', 'threads'])('in the pool %s, an uncaught error', (pool) => {
  const sharesProcess = pool === 'async' || pool === 'solo';
  let shop: ReturnType<typeof openShop>;
  let worker: RunningWorker;

  beforeEach(async () => {
    const broker = server.freshDb();
    shop = openShop(broker);
    const args = ['-P', pool, '-c', pool === 'solo' ? '1' : '2', '--without-mingle'];
    // With this grace period, only the error can end a pool process.
    worker = await startWorker({ broker }, { app: APP, args, env: { CELERIAC_TERMINATE_GRACE: '3600' } });
  });

  /** Sends a task that waits at a gate. No worker consumes the queues of its callback and errback. */
  async function send(task: string, options: object = {}) {
    const [id, gate] = [randomUUID(), closedGate()];
    const [link, linkError] = ['next', 'errback'].map((name) =>
      shop.app.signature(name).set({ queue: `${id}.${name}` }),
    );
    const result = await shop.app.sendTask(task, { args: [gate.path], taskId: id, link, linkError, ...options });
    const sent = (name: string) => shop.app.broker.command('LLEN', `${id}.${name}`);
    return { id, gate, result, sent };
  }

  /** Runs the task beside another, and lets both end once `stop` has caused the error. The other task must succeed. */
  async function besideAnother(task: string, error: string, options: object, stop: (id: string) => unknown) {
    const other = await send('gated');
    await until('the other task to start', () => other.gate.hasBegun());
    // The pool solo has only one slot.
    if (pool === 'solo') other.gate.open();
    const run = await send(task, options);
    await until('the task to start', () => run.gate.hasBegun());
    await stop(run.id);
    const logged = new RegExp(`(?:Uncaught exception|Unhandled rejection).*\\n${error}`, 'u');
    await until('the error', () => logged.test(worker.output()));
    if (sharesProcess) expect(worker.output()).toContain(`left behind by task ${task}[${run.id}]`);
    for (const { gate } of [run, other]) gate.open();
    // A terminate stores REVOKED at once, so only the state after the shutdown is final.
    expect(await worker.stop()).toBe(0);
    expect(await other.result.state()).toBe('SUCCESS');
    return run;
  }

  test.each(UNTIDY)('at the cancel of %s leaves it cancelled, and spares another task', async (task, error) => {
    const { id, result, sent } = await besideAnother(task, error, {}, (running) => shop.jobs.cancelJob(running));
    expect(await result.state()).toBe('REVOKED');
    expect((await shop.jobs.getJob(id)).status).toBe('cancelled');
    expect([await sent('next'), await sent('errback')]).toEqual([0, 0]);
  });

  if (pool === 'async')
    test.each([
      ['untidy.spawn', 'softTimeLimit', 'AbortError', 'FAILURE'],
      ['untidy.listener', 'timeLimit', 'RangeError', 'FAILURE'],
    ])('of %s at its %s spares another task', async (task, limit, error, state) => {
      const { result } = await besideAnother(task, error, { [limit]: 0.1 }, () => undefined);
      expect(await result.state()).toBe(state);
    });
});
