/**
 * A starting worker learns revoked ids through mingle, from Python to celeriac and back, without celeriac's revoke
 * store in Redis.
 */
import { expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { startMingled, untilHearing } from '../../support/hearing.ts';
import { findPython, launch, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const redis = useRedis();

test('mingle passes revoked ids from a Python worker to a celeriac worker, and back', async () => {
  const broker = redis.freshDb();
  const app = autoClose(new Celeriac('revoking', { brokerUrl: broker, resultBackend: broker }));
  const env = {
    ...process.env,
    INTEROP_BROKER: broker,
    INTEROP_BACKEND: broker,
    PYTHONPATH: `${import.meta.dirname}/../../support/python`,
  };
  /** Starts a Python worker with mingle, which `startPythonWorker` disables. */
  const startPython = (name: string): Promise<RunningWorker> => {
    const args = ['-m', 'celery', '-A', 'interop_app', 'worker', '-l', 'info', '-P', 'solo', '-n', name, '-Q', name];
    return launch(findPython() as string, args, env, / ready\./u);
  };
  const revoke = async (): Promise<string> => {
    const id = randomUUID();
    expect(await app.control.revoke(id, { reply: true, limit: 1, timeout: 60 })).toHaveLength(1);
    return id;
  };
  const isDiscarded = async (id: string, queue: string, worker: RunningWorker): Promise<void> => {
    await app.sendTask('tasks.add', { args: [1, 2], taskId: id, queue });
    await until('it is discarded', () => worker.output().includes(`Discarding revoked task: tasks.add[${id}]`));
  };

  const first = await startPython('first');
  await untilHearing(app, first);
  const toPython = await revoke();
  const ours = await startMingled(() =>
    startWorker({ broker }, { args: ['-n', 'ours@h', '-Q', 'ours'], settings: { celeriac_revoked_store: false } }),
  );
  await isDiscarded(toPython, 'ours', ours);
  expect(await first.stop()).toBe(0);

  const toOurs = await revoke();
  const second = await startMingled(() => startPython('second'));
  await isDiscarded(toOurs, 'second', second);
  await isDiscarded(toPython, 'second', second);
});
