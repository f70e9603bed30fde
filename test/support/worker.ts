/** Creates a small in-process worker for an app's tasks. The caller starts it. */
import type { Celeriac } from '../../src/index.ts';
import { Worker, type WorkerOptions } from '../../src/worker/worker.ts';

export function testWorker(app: Celeriac, options: Partial<WorkerOptions> = {}): Worker {
  return new Worker(app, {
    nodename: 'test@h',
    pool: 'async',
    concurrency: 2,
    queues: app.queues.select({ nodename: 'test@h' }),
    prefetchMultiplier: 4,
    withoutMingle: true,
    ...options,
  });
}
