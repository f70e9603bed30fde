/** The benchmark's tasks for celeriac. Broker and result backend come from CELERY_BROKER_URL, CELERY_RESULT_BACKEND. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Celeriac } from '../../../dist/index.js';
import { realisticTasks } from './realistic-tasks.mjs';

export const app = new Celeriac('bench', { taskAcksLate: process.env.BENCH_ACKS === 'late' });

for (const [name, handler] of Object.entries(realisticTasks)) app.task(name, handler);

app.task('bench.add', (x, y) => x + y);

app.task('bench.large', (x, y, text) => (text.length === 1e6 ? x + y : null));

app.task('bench.sleep', async (x, y) => {
  await sleep(1000);
  return x + y;
});

app.task('bench.retry', { bind: true, maxRetries: 1 }, (task, x, y) => {
  if (task.request.retries === 0) throw task.retry({ countdown: 0 });
  return x + y;
});

app.task('bench.limited', { rateLimit: '500/s' }, (x, y) => x + y);

app.task('bench.shared_limit', { limits: { concurrency: 1000 } }, (x, y) => x + y);

/** The limit is below the worker's concurrency, so most tasks wait in Redis. */
app.task('bench.scarce', { limits: { concurrency: 50 } }, (x, y) => x + y);

app.task('bench.serial', { limits: { concurrency: 1 } }, (x, y) => x + y);

app.task('bench.high_rate', { limits: { rate: '100000/s' } }, (x, y) => x + y);

app.task('bench.unique', { unique: { by: 'x' } }, (x, y) => x + y);

/** The limit per key is high enough that no task waits. */
const addForKey = (x, y, key) => (key > 0 ? x + y : null);
app.task('bench.by_key', { limits: { concurrency: 1000, by: 'key' } }, addForKey);

/** The tasks of a key run one by one, in the order of the queue. */
app.task('bench.ordered', { limits: { concurrency: 1, by: 'key', keepOrder: true } }, addForKey);

/** Each task has its own key, whose rate Redis stores for a minute. */
app.task('bench.paced_by_key', { limits: { concurrency: 1000, rate: '1/m', by: 'key' } }, addForKey);

app.task('bench.add_job', { job: true }, (x, y) => x + y);

app.task('bench.add_in_steps', { bind: true, job: true }, async (task, x, y) => {
  for (let step = 0; step < 5; step += 1) await task.step(`step ${step}`, () => step);
  return x + y;
});

app.task('bench.add_in_waiting_steps', { bind: true, job: true }, async (task, x, y) => {
  for (let step = 0; step < 5; step += 1) await task.step(`step ${step}`, () => sleep(1, step));
  return x + y;
});

app.task('bench.add_in_children', { bind: true, job: true }, async (task, x, y) => {
  const [a, b, c] = await Promise.all(
    [0, 1, 2].map((child) => task.call(`child ${child}`, app.signature('bench.add_job', { args: [x, child * y] }))),
  );
  return (a + b + c) / 3;
});

/** A job that outlasts the measurement. */
app.task('bench.job', { bind: true, job: true }, (task) =>
  task.processWithCheckpoints(Array.from({ length: 10_000 }).keys(), () => sleep(100)),
);
