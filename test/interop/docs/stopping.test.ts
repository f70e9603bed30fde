/** The manual's loops stop as it says: the ported one of from-python.md beside its Python original, and those of stopping.md. */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Pause, TaskRevokedError, type TaskContext } from '../../../src/index.ts';
import { tempFolder } from '../../support/cleanup.ts';
import { writeExamples } from '../../support/examples.ts';
import { useRedis } from '../../support/fixture.ts';
import { startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';
import { usageWarnings } from '../../support/usage-warnings.ts';

const PYTHON_APP = `
import os
from celery import Celery
import export
app = Celery(broker=os.environ["INTEROP_BROKER"], backend=os.environ["INTEROP_BACKEND"])
`;

/** Enough to outlast a test, and few enough for a list. */
const ROWS = 100_000;

const server = useRedis();
let folder: string;
let shop: ReturnType<typeof openShop>;
let worker: RunningWorker;

beforeAll(() => {
  ({ folder } = writeExamples((url) => url));
  writeFileSync(join(folder, 'from-python', 'export_app.py'), PYTHON_APP);
});

function startExample(broker: string, module: string): Promise<RunningWorker> {
  // With this grace period, only the handler itself can end a terminated run.
  const env = { CELERY_BROKER_URL: broker, CELERY_RESULT_BACKEND: broker, CELERIAC_TERMINATE_GRACE: '3600' };
  return startWorker({ broker }, { app: join(folder, module), env });
}

/** Sends a loop that outlasts the test. The call's limits replace those of the example. */
const send = (name: string, softTimeLimit = 3600) =>
  shop.app.sendTask(name, { args: [ROWS], softTimeLimit, timeLimit: 7200 });

async function activeCount(): Promise<number | undefined> {
  const [active] = Object.values((await shop.app.control.inspect({ limit: 1, timeout: 60 }).active()) ?? {});
  return active?.length;
}

async function terminate(name: string): Promise<void> {
  const result = await send(name);
  await until('the task runs', async () => (await activeCount()) === 1);
  await result.revoke({ terminate: true });
  await until('the task has stopped', async () => (await activeCount()) === 0);
  await until('the task is revoked', async () => (await result.state()) === 'REVOKED');
}

describe.each(['Celery', 'celeriac'])('the export of from-python.md, on %s,', (runtime) => {
  beforeAll(async () => {
    const broker = server.freshDb();
    shop = openShop(broker);
    const python = { app: 'export_app', args: ['-c', '1'], env: { PYTHONPATH: join(folder, 'from-python') } };
    worker = await (runtime === 'Celery'
      ? startPythonWorker({ broker }, python)
      : startExample(broker, 'from-python/export.ts'));
  });

  const printed = () => worker.output().match(/removing the partial file$|the export has failed: \w+/gmu);
  const AT_SOFT_LIMIT = ['removing the partial file', 'the export has failed: SoftTimeLimitExceeded'];

  test('cleans up and runs its hook at the soft limit, and stops without either at a terminate', async () => {
    const result = await send('shop.tasks.export', 3);
    await expect(result.get({ timeout: 60 })).rejects.toMatchObject({ excType: 'SoftTimeLimitExceeded' });
    await until('the hook has run', () => printed()?.length === 2);
    await until('its slot is free', async () => (await activeCount()) === 0);
    await terminate('shop.tasks.export');
    await worker.stop();
    expect(printed()).toEqual(AT_SOFT_LIMIT);
  });
});

describe('a loop of stopping.md', () => {
  beforeAll(async () => {
    const broker = server.freshDb();
    shop = openShop(broker);
    worker = await startExample(broker, 'stopping/rows.ts');
  });

  test.each(['rows.check', 'rows.copy'])('%s fails at its soft limit, and stops at a terminate', async (name) => {
    const result = await send(name, 0.5);
    await expect(result.get({ timeout: 60 })).rejects.toMatchObject({ excType: 'SoftTimeLimitExceeded' });
    await until('its slot is free', async () => (await activeCount()) === 0);
    await terminate(name);
  });

  test('rows.copy pauses, and goes on from its position without a warning', async () => {
    const { jobs, reaches } = shop;
    const position = async (id: string) => (await jobs.getJob(id)).progress?.current ?? 0;
    const first = await jobs.createJob('rows.copy', { args: [ROWS] });
    await until('the job has reported', async () => (await position(first)) >= 200);
    await jobs.pauseJob(first);
    await reaches(first, 'paused');
    const pausedAt = await position(first);

    const second = await jobs.resumeJob(first);
    let next = 0;
    await until('the resumed job has reported', async () => ![0, pausedAt].includes((next = await position(second))));
    expect(next).toBeGreaterThan(pausedAt);
    await jobs.cancelJob(second);
    expect(usageWarnings(worker.output())).toEqual([]);
  });
});

/** Stands for `./convert`. The first run for `dies`, `handles` or `waits` writes its process id, and waits for a signal. */
const CONVERT = `#!/usr/bin/env node
const fs = require('node:fs');
const file = process.argv[2];
fs.appendFileSync('runs', file + ' ');
if (file === 'bad') process.exit(1);
if (file === 'crashes') process.kill(process.pid, 'SIGKILL');
if (file === 'handles') process.on('SIGTERM', () => process.exit(20));
if (file === 'hangs') process.on('SIGTERM', () => setTimeout(() => process.exit(0), 100));
if (file === 'hangs') setTimeout(() => {}, 60_000);
if (['dies', 'handles', 'waits'].includes(file) && !fs.existsSync(file)) {
  fs.writeFileSync('pid', String(process.pid));
  fs.renameSync('pid', file);
  setTimeout(() => {}, 60_000);
}
`;

describe('convert.ts of stopping.md', () => {
  let broker: string;
  let project: string;

  beforeEach(async () => {
    project = tempFolder();
    writeFileSync(join(project, 'convert'), CONVERT, { mode: 0o755 });
    const module = `process.chdir(${JSON.stringify(project)});\nexport * from './convert.ts';\nexport { app } from './tasks.ts';`;
    writeFileSync(join(folder, 'stopping', 'in-project.ts'), module);
    broker = server.freshDb();
    shop = openShop(broker);
    worker = await startExample(broker, 'stopping/in-project.ts');
  });

  const convert = (file: string) => shop.app.sendTask('files.convert', { args: [['first', 'bad', file, 'last']] });
  const runs = () => readFileSync(join(project, 'runs'), 'utf8').trim();

  async function programOf(file: string): Promise<number> {
    await until('the program runs', () => existsSync(join(project, file)));
    return Number(readFileSync(join(project, file), 'utf8'));
  }

  test.each([
    ['dies of', 'dies'],
    ['handles', 'handles'],
  ])('converts a good row whose program %s TERM', async (_how, file) => {
    const result = await convert(file);
    process.kill(await programOf(file), 'SIGTERM');
    expect(await result.get({ timeout: 60 })).toEqual(['bad']);
    expect(runs()).toBe(`first bad bad ${file} ${file} last`);
    expect(usageWarnings(worker.output())).toEqual([]);
  });

  test('skips a row whose program always crashes, and goes on', async () => {
    const result = await convert('crashes');
    expect(await result.get({ timeout: 60 })).toEqual(['bad', 'crashes']);
    expect(runs()).toBe('first bad bad crashes crashes last');
  });

  test('skips a row whose program reaches its timeout, even if it would survive TERM and exit with 0', async () => {
    const read = (name: string) => readFileSync(join(folder, 'stopping', name), 'utf8');
    writeFileSync(join(folder, 'stopping', 'short.ts'), read('convert.ts').replace('60_000', '1000'));
    writeFileSync(join(folder, 'stopping', 'in-project.ts'), read('in-project.ts').replace('convert.ts', 'short.ts'));
    await worker.stop();
    worker = await startExample(broker, 'stopping/in-project.ts');
    const result = await shop.app.sendTask('files.convert', { args: [['hangs']] });
    expect(await result.get({ timeout: 60 })).toEqual(['hangs']);
  });

  test.each<[string, (path: string) => void]>([
    ['is missing', (path) => rmSync(path)],
    ['is not executable', (path) => chmodSync(path, 0o644)],
    ['is a script whose command is missing', (path) => writeFileSync(path, '#!/bin/sh\nexec ./missing "$1"\n')],
    ['is a script whose command cannot run', (path) => writeFileSync(path, '#!/bin/sh\nexec /dev/null "$1"\n')],
  ])('fails if its program %s, and skips no good row after a resume', async (_how, damage) => {
    const { jobs, reaches } = shop;
    const program = join(project, 'convert');
    damage(program);
    const id = await jobs.createJob('files.convert', { args: [['first', 'bad', 'last']] });
    expect(await reaches(id, 'failed', 'completed')).toBe('failed');

    writeFileSync(program, CONVERT);
    chmodSync(program, 0o755);
    const resumed = shop.app.asyncResult(await jobs.resumeJob(id));
    expect(await resumed.get({ timeout: 60 })).toEqual(['bad']);
    expect(runs()).toBe('first bad bad last');
  });

  test('leaves the row that a cold shutdown interrupts to the next worker', async () => {
    const result = await convert('waits');
    await programOf('waits');
    await worker.kill('SIGQUIT');
    await worker.ended;
    worker = await startExample(broker, 'stopping/in-project.ts');
    expect(await result.get({ timeout: 60 })).toEqual(['bad']);
    expect(runs()).toBe('first bad bad waits waits last');
  });
});

describe('a catch, as the manual describes it,', () => {
  beforeEach(() => void (shop = openShop(server.freshDb())));

  const stopped = (task: TaskContext) => until('the task is told to stop', () => task.signal.aborted);

  test('pauses its job even if it swallows Pause', async () => {
    shop.app.task('swallows', { bind: true, job: true }, async (task) => {
      await shop.jobs.pauseJob(task.request.id);
      await until('the job sees its flag', () => task.job.isPauseAsked());
      await task.pausePoint({ next: 1 }).catch(String);
    });
    await shop.start();
    const result = shop.app.asyncResult(await shop.jobs.createJob('swallows'));
    await until('the run has ended', async () => ['PAUSED', 'SUCCESS'].includes(await result.state()));
    expect(await result.state()).toBe('PAUSED');
  });

  test.each([
    ['rethrows', 'TypeError'],
    ['calls throwIfAborted()', 'SoftTimeLimitExceeded'],
  ])('that %s at a bad row after the soft limit fails with %s', async (how, excType) => {
    const badRow = shop.app.task('bad-row', { bind: true, softTimeLimit: 0.01 }, async (task) => {
      try {
        await stopped(task);
        throw new TypeError('bad row');
      } catch (error) {
        if (how !== 'rethrows') task.throwIfAborted();
        if (error instanceof Pause || task.signal.aborted) throw error;
      }
    });
    await shop.start();
    await expect((await badRow.delay()).get({ timeout: 60 })).rejects.toMatchObject({ excType });
  });

  test.each([
    ['keeps its good row if it first rethrows a stop', true, 'done'],
    ['loses its good row if it swallows a stop', false, 'bad'],
  ])('that marks a row of a query as bad %s', async (_what, rethrows, status) => {
    const table = [0, 1, 2].map((id) => ({ id, status: 'new' }));
    let isFirstRun = true;
    const name = `query-${status}`;
    shop.app.task(name, { bind: true, job: true }, async (task) => {
      const importRow = async (row: (typeof table)[number]) => {
        try {
          if (row.id === 1 && isFirstRun) {
            isFirstRun = false;
            await shop.jobs.pauseJob(task.request.id);
            await until('the job sees its flag', () => task.job.isPauseAsked());
            await task.pausePoint();
          }
          row.status = 'done';
        } catch (error) {
          if (rethrows && (error instanceof Pause || task.signal.aborted)) throw error;
          row.status = 'bad';
        }
      };
      const newRows = table.filter((row) => row.status === 'new');
      await task.step('import', () => task.processWithCheckpoints(newRows, importRow));
    });
    await shop.start();
    const id = await shop.jobs.createJob(name);
    await shop.reaches(id, 'paused');
    await shop.reaches(await shop.jobs.resumeJob(id), 'completed');
    expect(table.map((row) => row.status)).toEqual(['done', status, 'done']);
  });

  test('finds a TaskRevokedError as the reason after SIGUSR1', async () => {
    let reason: unknown;
    const waits = shop.app.task('waits', { bind: true }, async (task) => {
      await shop.app.control.revoke(task.request.id, { terminate: true, signal: 'SIGUSR1' });
      await stopped(task);
      reason = task.signal.reason;
    });
    await shop.start();
    await waits.delay();
    await until('the handler has seen its stop', () => reason !== undefined);
    expect(reason).toBeInstanceOf(TaskRevokedError);
  });
});
