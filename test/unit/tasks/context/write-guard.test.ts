import { expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { Celeriac, EncodeError, Ignore, Reject, type TaskContext } from '../../../../src/index.ts';
import { closeWrites, guardWrite } from '../../../../src/tasks/context/write-guard.ts';
import { runTask } from '../../../../src/testing/run-task.ts';

test.each<[string, (task: TaskContext) => unknown]>([
  ['success', () => 1],
  ['failure', () => Promise.reject(new Error('refused'))],
  ['retry', (task) => task.retry()],
  ['ignored', () => Promise.reject(new Ignore())],
  ['rejected', () => Promise.reject(new Reject())],
])(
  "after its task ends as %s, a handler cannot change that task's state or checkpoint, but can update another task",
  async (kind, end) => {
    let late!: TaskContext;
    const job = new Celeriac('shop').task('job', { bind: true, job: true }, (task) => end((late = task)));
    const { outcome, states } = await runTask(job, { checkpoint: 'kept' });
    await late.progress(10, 10);
    await late.checkpoint.save('late');
    await late.checkpoint.clear();
    await late.updateState({ state: 'SEEN', taskId: 'other' });
    await expect(late.updateState({ state: '' })).rejects.toThrow(TypeError);
    await expect(late.updateState({ state: 'BAD', meta: () => 1 })).rejects.toThrow(EncodeError);
    await expect(late.replace(job.s())).rejects.toThrow('its run has ended');
    expect(outcome.kind).toBe(kind);
    expect(states).toEqual([{ taskId: 'other', state: 'SEEN', meta: null }]);
    expect(await late.checkpoint.load()).toBe('kept');
  },
);

test("an onFailure hook can update the task's state, while late updates from the failed handler are ignored", async () => {
  let release!: () => void;
  let branch: Promise<void>;
  const onFailure = async (task: TaskContext): Promise<void> => {
    release();
    await branch;
    await task.updateState({ state: 'CLEANED' });
    await task.checkpoint.save('hook');
  };
  const job = new Celeriac('shop').task('job', { bind: true, onFailure }, (task) => {
    branch = new Promise<void>((resolve) => (release = resolve)).then(() => task.progress(1, 2));
    throw new Error('refused');
  });
  expect(await runTask(job)).toMatchObject({ states: [{ state: 'CLEANED' }], checkpoint: 'hook' });
});

test('a task does not finish until its pending write to the result backend has completed', async () => {
  const run = {};
  let isWritten = false;
  void guardWrite(run, async () => void (isWritten = await setImmediate(true)));
  await closeWrites(run);
  expect(isWritten).toBe(true);
});
