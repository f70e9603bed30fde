/** No gate delays a woken task until the ETA of its message, which is 30 seconds after the suspension. */
import { expect, test } from '@jest/globals';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
/** Well below the ETA, and far above what a wake takes on a busy machine. */
const MAX_WAKE_SECONDS = 15;

interface Gated {
  readonly task?: object;
  readonly call?: object;
  readonly settings?: object;
  readonly worker?: object;
  /** The number of jobs that are woken together. */
  readonly jobs?: number;
}

const GATED: Readonly<Record<string, Gated>> = {
  "unique with 'skip'": { task: { unique: { by: '0' } } },
  "unique with 'join'": { task: { unique: { by: '0', onDuplicate: 'join' } } },
  "unique with 'after'": { task: { unique: { by: '0', onDuplicate: 'after' } } },
  'unique until it has started': { task: { unique: { by: '0', until: 'started' } } },
  'unique and acksLate': { task: { unique: { by: '0' }, acksLate: true } },
  'a concurrency limit': { task: { limits: { concurrency: 1 } } },
  'a rate': { task: { limits: { rate: '50/s' } } },
  keepOrder: { task: { limits: { by: '0', concurrency: 1, keepOrder: true } } },
  'unique and keepOrder': { task: { unique: { by: '0' }, limits: { by: '0', concurrency: 1, keepOrder: true } } },
  fairBy: { settings: { celeriacQueueLimits: { celery: { fairBy: '0' } } } },
  'a rateLimit whose buffer overflows': { task: { rateLimit: '10/s' }, jobs: 16 },
  'a queue concurrency': { worker: { queueConcurrency: { celery: 1 } } },
  pythonLock: { task: { pythonLock: { library: 'celery-once', unlockBeforeRun: true } } },
  debounce: { call: { debounce: { key: 'k', wait: 0.05 } }, jobs: 1 },
  'countdown and expires': { call: { countdown: 0.05, expires: 600 } },
};

test.concurrent.each(Object.entries(GATED))(
  'a job with %s goes on soon after its value is sent',
  async (_name, { task: options, call, settings, worker, jobs = 2 }) => {
    const url = server.freshDb();
    const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
    app.configure({ logger: keepingLogger() });
    const manager = autoClose(new JobManager(app));
    const job = app.task('job', { bind: true, job: true, ...options }, (task, _shop: number) => task.waitFor('go'));
    await testWorker(app, { concurrency: 4, ...worker }).start();
    const results = await Promise.all(
      Array.from({ length: jobs }, (_, shop) => job.applyAsync({ args: [shop], ...call })),
    );
    for (const { id } of results)
      await until('the suspension', async () => (await manager.getJob(id).catch(() => null))?.waiting);

    await Promise.all(results.map(({ id }) => manager.sendToJob(id, 'go', 'gone')));
    const values = await Promise.all(results.map((result) => result.get({ timeout: MAX_WAKE_SECONDS })));
    expect(values).toEqual(results.map(() => 'gone'));
  },
);

test('a unique job goes on soon after its child has ended, and keeps its key meanwhile', async () => {
  const url = server.freshDb();
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  const manager = autoClose(new JobManager(app));
  const child = app.task('child', { queue: 'children' }, () => 'done');
  const job = app.task('job', { bind: true, job: true, unique: {} }, (task) => task.call('child', child.s()));
  await testWorker(app).start();
  const result = await job.delay();
  await until('the suspension', async () => (await manager.getJob(result.id).catch(() => null))?.waiting);
  await expect((await job.delay()).get({ timeout: 60 })).rejects.toThrow('duplicate');

  await testWorker(app, {
    nodename: 'other@h',
    queues: app.queues.select({ include: ['children'], nodename: 'other@h' }),
  }).start();
  expect(await result.get({ timeout: MAX_WAKE_SECONDS })).toBe('done');
});
