/** A revoked job with follow-up tasks is parked for a grace period, in which an older manager may mark it as paused. */
import { expect, test } from '@jest/globals';
import { Celeriac, chord, JobManager } from '../../../../src/index.ts';
import { startTestWorker } from '../../../../src/testing/index.ts';
import { deferred } from '../../../../src/util/async/deferred.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';

const redis = useRedis();

test('a revoked job fails its chord after the grace period, even if all worker slots are busy', async () => {
  const url = redis.freshDb();
  const app = autoClose(
    new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url, workerPrefetchMultiplier: 1 }),
  );
  app.configure({ logger: keepingLogger([]) });
  const [started, end] = [deferred<undefined>(), deferred<undefined>()];
  const job = app.task('job', { job: true }, () => 1);
  const body = app.task('body', (results: unknown) => results);
  const slow = app.task('slow', { acksLate: true }, () => {
    started.resolve(undefined);
    return end.promise;
  });
  autoClose(await startTestWorker(app, { concurrency: 1 }));
  onCleanup(() => end.resolve(undefined));
  const joined = await chord([job.s().set({ taskId: 'parked', countdown: 600 })], body.s()).applyAsync();
  const inspect = app.control.inspect({ timeout: 60, limit: 1 });
  await until('the job to be parked', async () => Object.values((await inspect.scheduled()) ?? {}).flat().length > 0);
  await slow.delay();
  await started.promise;
  await app.control.revoke('parked');
  await until('the chord to fail', async () => (await joined.state()) === 'FAILURE');
  expect(await app.asyncResult('parked').state()).toBe('REVOKED');
});

test('revoking a paused job also revokes the task for which its step waits', async () => {
  const url = redis.freshDb();
  const app = autoClose(new Celeriac('revoked-job', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger([]) });
  const child = app.task('child', () => 1);
  const parent = app.task('parent', { bind: true, job: true, queue: 'jobs' }, (task) =>
    task.call('call', child.s().set({ countdown: 600 })),
  );
  autoClose(await startTestWorker(app, { queues: ['jobs', 'celery'] }));
  const result = await parent.delay();
  const manager = autoClose(new JobManager(app));
  await until('the job to wait', async () => (await manager.getJob(result.id).catch(() => null))?.waiting != null);
  const { steps } = await manager.pauseJob(result.id);
  await until('the pause', async () => (await result.state()) === 'PAUSED');
  await result.revoke();
  await expect(app.asyncResult(String(steps?.[0]?.taskId)).get({ timeout: 60 })).rejects.toThrow('revoked');
});
