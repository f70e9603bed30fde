/** A parent that waits for a quick child lends its slot, or keeps it while no other task needs it. The clock stands, so that time cannot free it. */
import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { WorkerOptions } from '../../../../src/app/worker.ts';
import { OBSTACLE_ATTRIBUTE } from '../../../../src/client/control/obstacles.ts';
import { Celeriac, JobManager, type TaskContext } from '../../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { stopClock } from '../../../support/stop-clock.ts';
import { until } from '../../../support/until.ts';
import { QUICK_DISCOVERY, testWorker } from '../../../support/worker.ts';

const APP = join(import.meta.dirname, '../../../fixtures/apps/parents.mjs');
const JOB = { bind: true, job: true } as const;
const server = useRedis();

function shop() {
  const url = server.freshDb();
  return { url, app: autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...QUICK_DISCOVERY })) };
}

/** Like `pLimit(1)`. */
function mutex() {
  let last: Promise<unknown> = Promise.resolve();
  return <Result>(work: () => Promise<Result>): Promise<Result> => (last = last.then(work)) as Promise<Result>;
}

describe('in pool async, a parent', () => {
  /** Sends a parent whose child takes longer than a run must have waited to be suspended. */
  async function sendParent(
    options: Partial<WorkerOptions>,
    ofTask: object = {},
    before?: (task: TaskContext) => unknown,
  ) {
    const { app } = shop();
    const seen: string[] = [];
    const child = app.task('child', () => {
      seen.push('child');
      return sleep(400);
    });
    const parent = app.task('parent', { ...JOB, ...ofTask }, async (task) => {
      seen.push('parent');
      await before?.(task);
      return task.call('child', child.s());
    });
    await testWorker(app, options).start();
    const clock = stopClock();
    return { seen, clock, result: await parent.delay() };
  }

  test.each([
    ['keeps its slot if the worker has room', { concurrency: 3 }, { acksLate: false }],
    ['lends its slot to a prefetched task', { concurrency: 1 }, {}],
    ['lends its slot to a task that is still in Redis', { concurrency: 1, prefetchMultiplier: 1 }, {}],
  ])('%s, and runs once', async (_name, options, ofTask) => {
    const { seen, result } = await sendParent(options, ofTask);
    await result.get({ timeout: 60 });
    expect(seen).toEqual(['parent', 'child']);
  });

  const ONE = { concurrency: 1 };
  test.each<[string, Parameters<typeof sendParent>]>([
    ["its queue's concurrency is used up", [{ concurrency: 3, queueConcurrency: { celery: 1 } }]],
    ['it was acknowledged early', [ONE, { acksLate: false }]],
    ['it has a permit', [ONE, { limits: { concurrency: 1 } }]],
    ['it has a middleware', [ONE, { middleware: [(_task: unknown, next: () => unknown) => next()] }]],
    ['it has opened a resource', [ONE, {}, (task) => task.resource({ open: () => null })]],
    ['the pool is solo', [{ ...ONE, pool: 'solo' }]],
  ])('is suspended for its child if %s', async (_name, input) => {
    const { seen, clock, result } = await sendParent(...input);
    await until('the start of the child', () => seen.includes('child'));
    clock.mockRestore();
    await result.get({ timeout: 60 });
    expect(seen).toEqual(['parent', 'child', 'parent']);
  });

  test.each<[string, (call: () => Promise<unknown>, step: () => Promise<unknown>) => Promise<unknown>]>([
    ['after', (call, step) => call().then(step)],
    ['beside', (call, step) => Promise.all([call(), step()])],
  ])(
    'shares a limiter %s its call with more parents than slots, and no more steps run than slots',
    async (_, combine) => {
      const { app } = shop();
      const limit = mutex();
      let [working, most] = [0, 0];
      const work = async (): Promise<void> => {
        most = Math.max(most, (working += 1));
        await sleep(20);
        working -= 1;
      };
      const child = app.task('child', work);
      const parent = app.task('parent', JOB, async (task) => {
        await combine(
          () => task.call('child', child.s()),
          () => limit(() => task.step('limited', work)),
        );
        await task.step('last', work);
      });
      await testWorker(app, { concurrency: 2 }).start();
      const results = await Promise.all(Array.from({ length: 8 }, () => parent.delay()));
      await Promise.all(results.map((result) => result.get({ timeout: 60 })));
      expect(most).toBeLessThanOrEqual(2);
    },
  );
});

describe('a parent that has lent its slot', () => {
  /** The parent's child waits in a queue without a worker, and the only slot is given to a task that ends on `release`. */
  async function lend() {
    const { url, app } = shop();
    const manager = autoClose(new JobManager(app));
    const seen: string[] = [];
    const { promise: released, resolve } = Promise.withResolvers();
    const release = (): void => resolve(null);
    const child = app.task('child', { queue: 'other' }, () => 1);
    const parent = app.task('parent', JOB, async (task) => {
      seen.push('parent');
      const result = await task.call('child', child.s());
      seen.push('result');
      return result;
    });
    const borrower = app.task('borrower', () => {
      seen.push('borrower');
      return released;
    });
    const worker = testWorker(app, { concurrency: 1 });
    onCleanup(release);
    await worker.start();
    const clock = stopClock();
    const result = await parent.delay();
    await borrower.delay();
    await until('the start of the next task', () => seen.includes('borrower'));
    expect(worker.state.lenders.size).toBe(1);
    const untilSuspended = () => until('the suspension', async () => (await manager.getJob(result.id)).waiting);
    return { url, app, manager, worker, seen, clock, release, result, untilSuspended };
  }

  test('is listed as active, and its slot as free', async () => {
    const { app, worker, release, result } = await lend();
    release();
    await until('the end of the other task', () => worker.state.active.size === 1);
    const ask = { destination: ['test@h'], timeout: 60 };
    expect(await app.control.inspect(ask).active()).toMatchObject({ 'test@h': [{ id: result.id }] });
    const registered = await app.control.inspect(ask).registered(OBSTACLE_ATTRIBUTE);
    expect(registered?.['test@h']).toContain(`borrower [${OBSTACLE_ATTRIBUTE}=none]`);
  });

  test('is suspended if its child has ended and no slot becomes free', async () => {
    const { app, seen, clock, release, result, untilSuspended } = await lend();
    await testWorker(app, {
      nodename: 'other@h',
      queues: app.queues.select({ include: ['other'], nodename: 'other@h' }),
    }).start();
    await untilSuspended();
    expect(seen).toEqual(['parent', 'borrower']);
    clock.mockRestore();
    release();
    expect(await result.get({ timeout: 60 })).toBe(1);
    expect(seen).toEqual(['parent', 'borrower', 'parent', 'result']);
  });

  test('is suspended at a pause of its job', async () => {
    const { manager, worker, result, clock, release } = await lend();
    await manager.pauseJob(result.id);
    await until('the suspension', () => worker.state.active.size === 1);
    clock.mockRestore();
    release();
    await until('the pause', async () => (await result.meta()).status === 'PAUSED');
  });

  test('is suspended at a pause of its queue', async () => {
    const { app, untilSuspended } = await lend();
    await app.control.pauseQueue('celery');
    await untilSuspended();
  });

  test('is suspended before its worker stops', async () => {
    const { worker, release, url } = await lend();
    release();
    await worker.stop();
    const { broker } = autoClose(new Celeriac('other', { brokerUrl: url }));
    expect(await broker.command('ZCARD', 'celeriac:parked:celery')).toBe(1);
  });

  test('takes no slot from the worker when it is cancelled', async () => {
    const { manager, worker, seen, release, result, app } = await lend();
    await manager.cancelJob(result.id);
    await until('the end of the parent', () => worker.state.active.size === 1);
    await app.sendTask('borrower');
    await until('the next task', () => worker.state.reserved.length === 1);
    expect(seen).toEqual(['parent', 'borrower']);
    release();
    await until('its start', () => seen.length === 3);
  });
});

describe.each(['prefork', 'threads'])('in pool %s, a parent', (pool) => {
  test('runs once if the worker has room, and is suspended when the last slot is taken', async () => {
    const { url, app } = shop();
    const manager = autoClose(new JobManager(app));
    const worker = await startWorker(
      { broker: url },
      { app: APP, args: ['-P', pool, '-c', '1', '--child-concurrency', '3'] },
    );
    expect(await (await app.sendTask('parent', { args: ['celery'] })).get({ timeout: 60 })).toBe(1);

    await Promise.all([1, 2, 3].map(() => app.sendTask('parent', { args: ['unserved'] })));
    await until('a suspension', async () => (await manager.listJobs({ waitsFor: 'call' })).jobs.length > 0);
    // A worker that stops has no room, so the other parents do not delay it.
    expect(await worker.stop()).toBe(0);
  });
});
