/** The benchmark's tasks for celeriac. Broker and result backend come from CELERY_BROKER_URL, CELERY_RESULT_BACKEND. */
import { randomUUID } from 'node:crypto';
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

const rowsOf = (length) => Array.from({ length }, (_, at) => ({ id: randomUUID(), at }));
const list = (task, length) => task.processWithCheckpoints(rowsOf(length), () => undefined);
function cursor(task, length, each = () => undefined) {
  const rows = rowsOf(length);
  const read = (after) => rows.slice(after + 1).values();
  return task.processWithCursor({ start: -1, read, cursorOf: ({ at }) => at }, each);
}

for (const [name, loop] of Object.entries({
  'list-10k': (task) => list(task, 10_000),
  'list-100k': (task) => list(task, 100_000),
  'cursor-10k': (task) => cursor(task, 10_000),
  'cursor-100k': (task) => cursor(task, 100_000),
  'cursor-sends': (task) => cursor(task, 20_000, ({ id }) => app.sendTask('mail', { args: [id], queue: 'mails' })),
})) {
  app.task(`bench.${name}`, { bind: true, job: true }, async (task, x, y) => {
    await task.step('all', () => loop(task));
    return x + y;
  });
}

/** A job that outlasts the measurement. */
app.task('bench.job', { bind: true, job: true }, (task) =>
  task.processWithCheckpoints(Array.from({ length: 10_000 }).keys(), () => sleep(100)),
);
