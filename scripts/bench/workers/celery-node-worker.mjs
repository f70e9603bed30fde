/**
 * The benchmark's tasks in celery-node, with its defaults: unlimited concurrency, and a log line for each task received
 * and finished. It has no log level, so the benchmark discards that output.
 */
import celery from 'celery-node';
import { callTask, realisticTasks } from './realistic-tasks.mjs';

const worker = celery.createWorker(process.env.CELERY_BROKER_URL, process.env.CELERY_RESULT_BACKEND, 'celery');
worker.register('bench.add', (x, y) => x + y);
// celery-node passes the keyword arguments as one last argument.
for (const name of Object.keys(realisticTasks)) {
  worker.register(name, (...args) => callTask(name, args.slice(0, -1), args.at(-1)));
}
await worker.start();
