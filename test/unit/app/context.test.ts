import { expect, jest, test } from '@jest/globals';
import { Celeriac, TaskContext } from '../../../src/index.ts';
import { runTask } from '../../../src/testing/index.ts';

test('a spy on TaskContext.prototype.pausePoint sees the calls of a running task', async () => {
  const pausePoint = jest.spyOn(TaskContext.prototype, 'pausePoint').mockResolvedValue();
  await runTask(new Celeriac('spied').task('pauses', { bind: true }, (task) => task.pausePoint('here')));
  expect(pausePoint.mock.calls).toEqual([['here']]);
});
