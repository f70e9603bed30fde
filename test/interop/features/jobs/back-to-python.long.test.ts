/** A team goes back to Python workers, and keeps only the manager running. */
import { expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chord, JobManager } from '../../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../../support/fixture.ts';
import { startPythonWorker } from '../../../support/processes.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { checkTwice } from '../../../support/upkeep.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();

test('a job that a Python worker runs beside only a manager is not failed as lost, and its chord ends', async () => {
  const url = server.freshDb();
  const newApp = (): Celeriac => {
    const created = new Celeriac('shop', { brokerUrl: url, resultBackend: url });
    created.configure({ logger: keepingLogger() });
    return autoClose(created);
  };
  const [app, ofWorker] = [newApp(), newApp()];
  const manager = autoClose(new JobManager(app));
  const gate = join(tempFolder(), 'gate');
  ofWorker.task('tasks.gated', { bind: true, job: true }, (task, _gate: string) =>
    Promise.reject(task.retry({ countdown: 0, queue: 'python' })),
  );
  const worker = testWorker(ofWorker);
  await worker.start();
  const job = app.signature('tasks.gated', { args: [gate], taskId: 'job' });
  const body = await chord(
    [job],
    app.signature('tasks.sleep', { args: [0], immutable: true, queue: 'python' }),
  ).applyAsync();
  await until('the retry', async () => (await app.broker.command('LLEN', 'python')) === 1);
  await worker.stop();
  await startPythonWorker({ broker: url }, { args: ['-P', 'threads', '-Q', 'python'] });
  await until('the run in Python', () => existsSync(`${gate}.begun`));
  await until('its acknowledgement', async () => (await app.broker.command('EXISTS', 'unacked')) === 0);

  await checkTwice(app, 23);
  expect(await app.broker.command('HEXISTS', 'celeriac:job:job', 'missing_since')).toBe(1);
  expect(await app.asyncResult('job').state()).not.toBe('FAILURE');
  writeFileSync(gate, '');
  expect(await body.get({ timeout: 60 })).toBe(0);
  await checkTwice(app, 23);
  expect(await manager.getJob('job')).toMatchObject({ status: 'completed', result: 'done' });
  expect(await app.broker.command('TTL', 'celeriac:job:job')).toBeGreaterThan(0);
});
