import { expect, jest, test } from '@jest/globals';
import { Celeriac, currentTask, TaskContext } from '../../../src/index.ts';
import { CoreContext } from '../../../src/tasks/context/context.ts';
import { runTask } from '../../../src/testing/index.ts';

test('a spy on TaskContext.prototype.pausePoint sees the calls of a running task', async () => {
  const pausePoint = jest.spyOn(TaskContext.prototype, 'pausePoint').mockResolvedValue();
  await runTask(new Celeriac('spied').task('pauses', { bind: true }, (task) => task.pausePoint('here')));
  expect(pausePoint.mock.calls).toEqual([['here']]);
});

test('a spy on TaskContext.prototype sees the calls of a member that the class inherits', async () => {
  const updateState = jest.spyOn(TaskContext.prototype, 'updateState').mockResolvedValue();
  await runTask(new Celeriac('spied').task('reports', { bind: true }, (task) => task.progress(1, 2)));
  expect(updateState.mock.calls).toMatchObject([[{ state: 'PROGRESS' }]]);
  updateState.mockRestore();
});

test('the current task of a direct or eager call is a TaskContext, by its type and by its class', async () => {
  const task = new Celeriac('local').task('is', () => (currentTask() satisfies TaskContext) instanceof TaskContext);
  expect([await task.run(), await (await task.apply()).get()]).toEqual([true, true]);
});

test("the features add nothing to the core's class", () => {
  expect(['checkpoint', 'step', 'log'].filter((name) => name in CoreContext.prototype)).toEqual([]);
});
