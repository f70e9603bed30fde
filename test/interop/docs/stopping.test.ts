/** The manual's loops stop as it says: the ported one of from-python.md beside its Python original, and those of stopping.md. */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { execFile, type ExecFileException } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Pause, TaskRevokedError, type TaskContext } from '../../../src/index.ts';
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

  test("that rethrows a killed program's error runs only that row again, if the step has retries", async () => {
    const programs = ['true', 'exit 1', 'kill -TERM $$', 'true', 'true'];
    const finished: number[] = [];
    const runRow = async (row: number) => {
      try {
        await promisify(execFile)('sh', ['-c', String(programs.shift())]);
        finished.push(row);
      } catch (error) {
        if ((error as ExecFileException).signal) throw error;
      }
    };
    const rows = shop.app.task('rows', { bind: true, job: true }, async (task) => {
      await task.step('rows', () => task.processWithCheckpoints([0, 1, 2, 3], runRow), {
        maxRetries: 3,
        retryBackoff: true,
      });
    });
    await shop.start();
    await (await rows.delay()).get({ timeout: 60 });
    expect({ finished, programs }).toEqual({ finished: [0, 2, 3], programs: [] });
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
