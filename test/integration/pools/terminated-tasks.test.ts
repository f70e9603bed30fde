/** How a terminate and a cancel end each kind of handler in the pool prefork, and the program that it has started. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { chain } from '../../../src/index.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'terminated.mjs');
const TASKS = ['terminate', 'cancel'].flatMap((stop) =>
  ['awaits', 'computes', 'blocks'].map((how) => `${stop}.${how}`),
);
const server = useRedis();

interface Run {
  id: string;
  pid: string;
  notes: () => string[];
}

/** Starts a worker, sends each task at the head of a chain, and stops it once its program runs. */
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
    const lines = () => readFileSync(file, 'utf8').split('\n').filter(Boolean);
    writeFileSync(file, '');
    // No worker consumes the queue of the chain's second task.
    const next = app.signature('next').set({ queue: id });
    await chain(app.signature(task, { args: [file] }).set({ taskId: id }), next).applyAsync();
    await until(`the program of ${task}`, () => lines().length > 0);
    await (task.startsWith('cancel') ? jobs.cancelJob(id) : app.control.revoke(id, { terminate: true }));
    await until(`the end of ${task}`, () => app.asyncResult(id).ready());
    return { id, pid: String(lines()[0]), notes: () => lines().slice(1) };
  };
  return { ...shop, worker, runs: await Promise.all(tasks.map(stop)) };
}

/** An orphan stays a zombie where process 1 does not reap it, as in some containers. */
function isRunning(pid: string): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return false;
  }
}

describe.each([
  ['SIGQUIT', 'none'],
  ['SIGQUIT', 'exits'],
  ['SIGQUIT', 'stays'],
  ['', 'none'],
  ['', 'exits'],
  ['', 'stays'],
])("with REMAP_SIGTERM=%s and the app's TERM handler: %s,", (remap, handler) => {
  let stopped: Awaited<ReturnType<typeof stopAll>>;
  beforeAll(async () => {
    stopped = await stopAll(TASKS, { REMAP_SIGTERM: remap, TERM_HANDLER: handler });
  });

  test.each(TASKS)('%s is revoked, ends its chain and leaves no program', async (task) => {
    const { app, jobs, worker, runs } = stopped;
    const { id, pid, notes } = runs[TASKS.indexOf(task)] as Run;
    await until('the program to end', () => !isRunning(pid));
    // After the shutdown, nothing can follow.
    await worker.stop();
    expect(await app.asyncResult(id).state()).toBe('REVOKED');
    expect(await app.broker.command('LLEN', id)).toBe(0);
    if (task.startsWith('cancel')) expect((await jobs.getJob(id)).status).toBe('cancelled');
    if (remap !== '') expect(notes()).toEqual(['term', 'cleaned']);
  });
});

test('with REMAP_SIGTERM, a program that ignores TERM is killed, even if the worker shuts down first', async () => {
  const { worker, runs } = await stopAll(['terminate.stubborn'], { REMAP_SIGTERM: 'SIGQUIT' });
  expect(await worker.stop()).toBe(0);
  await until('the program to end', () => !isRunning((runs[0] as Run).pid));
});
