import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { Celeriac } from '../../../src/index.ts';
import { optionsOfTask } from '../../../src/features/jobs/store/resumes/send-again.ts';
import { checkArguments } from '../../../src/manager/sending.ts';

test("a job is sent with its task's options, including annotations", () => {
  const app = new Celeriac('jobs', { taskAnnotations: { report: { priority: 3 } } });
  app.task('report', { exchange: 'reports', routingKey: 'daily', timeLimit: 60, priority: 9, trail: false }, () => 1);
  expect(optionsOfTask(app, app.registry.find('report'))).toEqual({
    exchange: 'reports',
    routingKey: 'daily',
    timeLimit: 60,
    priority: 3,
    ignoreResult: false,
  });
  expect(optionsOfTask(app, app.registry.find('elsewhere'))).toEqual({});
});

test.each([
  ['plain', [1, 2], {}, 'args'],
  ['schema', [1, 2], {}, 'args'],
  ['plain', [1], { other: 2 }, 'kwargs'],
  ['schema', [], { id: 'x' }, 'kwargs.id'],
])(
  'invalid arguments for a %s task (args %j, kwargs %j) are rejected with the error path %s',
  async (name, args, kwargs, path) => {
    const app = new Celeriac('jobs');
    app.task('plain', (id: number) => id);
    app.task('schema', { args: z.object({ id: z.number() }) }, ({ id }) => id);
    await expect(checkArguments(app.registry.find(name), args, kwargs)).rejects.toMatchObject({ issues: [{ path }] });
  },
);
