/** A parent keeps its slot for a quick child only while no other task needs it. The clock stands, so that time cannot free it. */
import { describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { WorkerOptions } from '../../../../src/app/worker.ts';
import { Celeriac, JobManager } from '../../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../../support/fixture.ts';
import { startWorker } from '../../../support/processes.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const APP = join(import.meta.dirname, '../../../fixtures/apps/parents.mjs');
const server = useRedis();

function shop() {
  const url = server.freshDb();
  return { url, app: autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url })) };
}

describe('in pool async, a parent', () => {
  /** Sends a parent whose child takes longer than a run must have waited to be suspended. */
  async function sendParent(options: Partial<WorkerOptions>) {
    const { app } = shop();
    const seen: string[] = [];
    const child = app.task('child', () => {
      seen.push('child');
      return sleep(400);
    });
    const parent = app.task('parent', { bind: true, job: true }, (task) => {
      seen.push('parent');
      return task.call('child', child.s());
    });
    await testWorker(app, options).start();
    const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.now());
    onCleanup(() => clock.mockRestore());
    return { seen, clock, result: await parent.delay() };
  }

  test('runs once if the worker has room', async () => {
    const { seen, result } = await sendParent({ concurrency: 3 });
    await result.get({ timeout: 60 });
    expect(seen).toEqual(['parent', 'child']);
  });

  test.each([
    ['a prefetched task', { concurrency: 1 }],
    ['a task that is still in Redis', { concurrency: 1, prefetchMultiplier: 1 }],
    ['a task of a queue whose concurrency is used up', { concurrency: 3, queueConcurrency: { celery: 1 } }],
  ])('leaves its slot to %s', async (_name, options) => {
    const { seen, clock, result } = await sendParent(options);
    await until('the start of the child', () => seen.includes('child'));
    clock.mockRestore();
    await result.get({ timeout: 60 });
    expect(seen).toEqual(['parent', 'child', 'parent']);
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
