/*
 * The quickstart's task module. Python and TypeScript clients call these tasks by name.
 * Start a worker on it with `npm run worker -- -A examples/quickstart/tasks.mjs -l info`.
 */
import { Celeriac } from 'celeriac';

// Broker and result backend come from CELERY_BROKER_URL and CELERY_RESULT_BACKEND, or are a Redis on localhost.
export const app = new Celeriac('quickstart');

export const add = app.task('tasks.add', (x, y) => x + y);

// Converts a string to uppercase. Any other value fails the task with an exception that Python re-raises.
export const shout = app.task('tasks.shout', (text) => text.toUpperCase());

// A job. It can be paused between any two steps, and resumed from there on any worker.
export const count = app.job('jobs.count', async (task, steps) => {
  task.log.info(`counts to ${steps}`);
  const items = Array.from({ length: steps }, (_, step) => step);
  return task.each('count', items, () => new Promise((resolve) => setTimeout(resolve, 50)), { every: 1 });
});
