/** When a task that no worker has is rejected. */
import { expect, test } from '@jest/globals';
import { ForeignTasks, type ForeignTasksOptions } from '../../../../src/worker/peers/foreign-tasks.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';

test.each([
  ['rejects the task', [], true],
  ['rejects nothing if the connection is lost meanwhile', [Infinity], false],
  ['rejects nothing if the worker reconnects meanwhile, even after the new grace period', [Infinity, 0], false],
])('a query that finds no worker for a task %s', async (_title, graces, isRejected) => {
  const [asked, answered, checked] = [
    Promise.withResolvers<undefined>(),
    Promise.withResolvers<undefined>(),
    Promise.withResolvers<undefined>(),
  ];
  const stop = new AbortController();
  const skipped = new Set<string>();
  const skippedTasks = {
    queues: ['celery'],
    tasksOf: () => [...skipped],
    has: (_queue: string, task: string) => skipped.has(task),
    add: (_queue: string, task: string) => skipped.add(task),
    remove: () => skipped.clear(),
    forget: () => undefined,
  };
  const poll = (): void => {
    stop.abort();
    checked.resolve(undefined);
  };
  const discover = async () => {
    asked.resolve(undefined);
    await answered.promise;
    return { isComplete: true, queues: new Map() };
  };
  const tasks = new ForeignTasks({
    channel: { skippedTasks, poll },
    memory: { known: async () => [] },
    memorySeconds: 600,
    discovery: { discover },
    logger: keepingLogger(),
    signal: stop.signal,
  } as unknown as ForeignTasksOptions);
  tasks.startGrace(0);
  expect(tasks.isUnregistered('celery', 'theirs')).toBe(false);
  await asked.promise;
  for (const seconds of graces) tasks.startGrace(seconds);
  answered.resolve(undefined);
  await checked.promise;
  expect(tasks.isUnregistered('celery', 'theirs')).toBe(isRejected);
});
