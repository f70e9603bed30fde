/** Creates a small in-process worker for an app's tasks. The caller starts it, and the fixture stops it. */
import type { Celeriac } from '../../src/index.ts';
import { Worker, type WorkerOptions } from '../../src/app/worker.ts';
import { keepForFile, onCleanup } from './cleanup.ts';

/** After a failed assertion, a task may wait forever for the test to release it. */
const WARM_STOP_MS = 5000;

export function testWorker(app: Celeriac, options: Partial<WorkerOptions> = {}): Worker {
  const worker = new Worker(app, {
    nodename: 'test@h',
    pool: 'async',
    concurrency: 2,
    queues: app.queues.select({ nodename: 'test@h' }),
    prefetchMultiplier: 4,
    withoutMingle: true,
    ...options,
  });
  onCleanup(async () => {
    // If the test has called `stop()`, it has also received any error.
    const stopped = worker.isStopping ? worker.stop().catch(() => undefined) : worker.stop();
    const timer = setTimeout(() => void worker.stop('cold').catch(() => undefined), WARM_STOP_MS);
    await stopped.finally(() => clearTimeout(timer));
  });
  return worker;
}

/**
 * Creates a worker whose connections the test cuts. Its stop waits until the lost pops must have timed out, so the next test
 * starts meanwhile. Its proxy needs `keepForFile`.
 */
export async function cutOffWorker(open: () => Celeriac, options: Partial<WorkerOptions>): Promise<Worker> {
  const worker = await keepForFile(() => testWorker(open(), options));
  onCleanup(() => void worker.stop());
  return worker;
}

/**
 * Settings for a test that waits until a busy worker has prefetched a single message. A worker does that only once it knows
 * that it is alone. If a stall makes its first discovery time out, the next one would otherwise come after 200 seconds.
 */
export const QUICK_DISCOVERY = { celeriacNeighbourMemory: 3 };
