/** Tasks for checking a new installation: a sum, progress, and a retry. */
import { setTimeout as sleep } from 'node:timers/promises';
import { app } from '../app.ts';

export const add = app.task('app.tasks.example_tasks.add', (x: number, y: number) => x + y);

export const count = app.task('app.tasks.example_tasks.count', { bind: true }, async (task, steps: number) => {
  for (let step = 1; step <= steps; step += 1) {
    await sleep(100, undefined, { signal: task.signal });
    await task.progress(step, steps, `Step ${step} of ${steps}`);
  }
  return steps;
});

export const stumble = app.task('app.tasks.example_tasks.stumble', { bind: true }, (task, times: number) => {
  if (task.request.retries < times) throw task.retry({ countdown: 0.5 });
  return `ran after ${times} retries`;
});
