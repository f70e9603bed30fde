/** Invalid call options are rejected before anything is sent. These tests do not use Redis. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/index.ts';

const app = new Celeriac('options', { brokerUrl: 'redis://localhost:1/0' });
const add = app.task('tasks.add', (x: number, y: number) => x + y);

test.each<[given: object, message: string]>([
  [{ countDown: 10 }, 'unknown option "countDown" (did you mean "countdown"?)'],
  [{ link_error: 'x' }, 'unknown option "link_error" (did you mean "linkError"?)'],
  [{ colour: 'red' }, 'unknown option "colour"'],
  [{ delay: 5000 }, 'unknown option "delay" (write countdown, in seconds)'],
  [Object.assign({}, [1, 2]), 'arguments and options are one object, such as { args: [2, 2], countdown: 10 }'],
])('applyAsync and sendTask reject the options %j', async (given, message) => {
  await expect(add.applyAsync({ args: [1, 2], ...given })).rejects.toThrow(new TypeError(message));
  await expect(app.sendTask('python.task', given)).rejects.toThrow(new TypeError(message));
});

test('sendTask rejects a task object in place of a task name', async () => {
  await expect(app.sendTask(add as never)).rejects.toThrow('needs the name of a task');
});

test('the error for an unserializable argument gives its path in args', async () => {
  const call = app.sendTask('python.task', { args: [1, { then: [() => 1] }] });
  await expect(call).rejects.toThrow('cannot encode args[1].then[0]: a function is not serializable');
});

test('applyAsync rejects a Python-style argument array and shows the correct form', async () => {
  await expect(add.applyAsync([1, 2] as never)).rejects.toThrow('one object, such as { args: [2, 2], countdown: 10 }');
});
