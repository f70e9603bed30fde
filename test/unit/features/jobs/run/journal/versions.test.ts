/** The version under which a job has started, through deploys that raise it. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../../../src/index.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';
import { fail, newJob, upTo } from '../runs.ts';

const startVersion = (task: TaskContext) => task.startVersion();

test.each<[string, (task: TaskContext) => Promise<unknown>]>([
  ['a step', (task) => task.step('a', () => 1)],
  ['a list', (task) => task.processWithCheckpoints([1, 2], (n) => n < 2 || fail())],
  ['a cursor', (task) => task.processWithCursor(upTo(1), () => 1)],
  ['a checkpoint', (task) => task.checkpoint.save({ next: 1 })],
  ['progress', (task) => task.job.saveProgressNow(10, 10, {})],
  ['only the question', startVersion],
])('a job that has stored %s keeps its version through two deploys', async (_, handler) => {
  for (const version of [undefined, 2]) {
    const options: { job: true; version: number | undefined } = { job: true, version };
    const run = newJob(options);
    await expect(run((task) => handler(task).then(fail))).rejects.toThrow('refused');
    options.version = 3;
    await expect(run((task) => task.step('new', fail))).rejects.toThrow('refused');
    options.version = 4;
    expect(await run(startVersion)).toBe(version ?? 1);
  }
});

test('a job that has stored nothing starts under the present version', async () => {
  const options = { job: true, version: 2 };
  const run = newJob(options);
  await expect(run(async () => fail())).rejects.toThrow('refused');
  options.version = 3;
  expect(await run(startVersion)).toBe(3);
});

test("runTask starts under the task's version, also with supplied steps, unless the test names another", async () => {
  const app = new Celeriac('shop', { resultBackend: 'disabled' });
  const job = app.task('job', { bind: true, job: true, version: 3 }, startVersion);
  const options = [{}, { steps: { a: 1 }, checkpoint: 1 }, { startVersion: 1 }, { startVersion: 2, steps: { a: 1 } }];
  const runs = await Promise.all(options.map((each) => runTask(job, each)));
  expect([...runs.map(({ result }) => result), await job.run()]).toEqual([3, 3, 1, 2, 3]);
  await expect(runTask(job, { startVersion: 0 })).rejects.toThrow('startVersion must be a whole number from 1');
  expect(() => app.task('wrong', { version: 1.5 }, () => 1)).toThrow('version must be a whole number');
});

const inOrder = (names: string[]) => async (task: TaskContext) => {
  for (const name of names) await task.step(name, () => task.step(`inside ${name}`, () => 1));
  await task.processWithCheckpoints([1], (n) => task.step(`item ${n}`, () => 1));
};

test.each<[string, string[], string[]]>([
  ['renamed', ['a', 'c'], ['the new step "c" has run, but the finished step "b" was not replayed']],
  ['added', ['a', 'c', 'b'], []],
  ['removed', ['a'], []],
])('a run warns only of a renamed step, when a deploy has %s one', async (_, names, warnings) => {
  const run = newJob();
  await expect(run((task) => inOrder(['a', 'b'])(task).then(fail))).rejects.toThrow('refused');
  await run(inOrder(names));
  expect(run.warnings()).toEqual(warnings.map((text) => expect.stringContaining(text)));
});
