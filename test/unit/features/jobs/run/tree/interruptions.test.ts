/** Handlers that catch what they should not, and steps that start again. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { Pause, Retry, SoftTimeLimitExceeded, WorkerShutdownError } from '../../../../../../src/index.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { fail, newJob, upTo } from '../runs.ts';

type Each = (n: number) => Promise<unknown>;
type Interrupt = (task: TaskContext, abort: (reason: Error) => void) => unknown;

const swallow = async (work: () => unknown): Promise<void> => {
  try {
    await work();
  } catch {
    // The handlers under test tolerate every error.
  }
};
const askToPause = async (task: TaskContext) => (await task.values()).set(keys.pause('id'), '1', 60);
const withdrawPause = async (task: TaskContext) => (await task.values()).delete(keys.pause('id'));

const INTERRUPTIONS: [string, Interrupt, unknown][] = [
  ['snooze', (task) => task.snooze(5), Retry],
  ['retry', (task) => task.retry({ countdown: 5 }), Retry],
  ['pause', (task) => askToPause(task).then(() => task.pausePoint()), Pause],
  ['shutdown', (_, abort) => abort(new WorkerShutdownError()), WorkerShutdownError],
];

describe.each<[string, (task: TaskContext, each: Each) => Promise<unknown>]>([
  ['steps', (task, each) => task.step('1', () => each(1)).then(() => task.step('2', () => each(2)))],
  ['settled steps', (task, each) => Promise.allSettled([1, 2].map((n) => task.step(`${n}`, () => each(n))))],
  [
    'steps without an await',
    async (task, each) => [1, 2].forEach((n) => void swallow(() => task.step(`${n}`, () => each(n)))),
  ],
  [
    'a list in a step',
    (task, each) => task.step('all', () => swallow(() => task.processWithCheckpoints([1, 2], each))),
  ],
  ['a cursor', (task, each) => task.processWithCursor(upTo(2), each)],
  [
    'a step that does not await its own',
    (task, each) => task.step('outer', () => void swallow(() => task.step('2', () => each(2)))),
  ],
])('a job with %s', (_, forEach) => {
  test.each(INTERRUPTIONS)(
    'is unfinished after a %s that it catches, and the next run does the rest',
    async (_, interrupt, error) => {
      const run = newJob();
      const done: number[] = [];
      const first = run((task, abort) =>
        swallow(() =>
          forEach(task, (n) => swallow(() => (n === 2 ? setImmediate().then(() => interrupt(task, abort)) : n))),
        ),
      );
      await expect(first).rejects.toBeInstanceOf(error);
      await run((task) => withdrawPause(task).then(() => forEach(task, async (n) => done.push(n))));
      expect(done).toEqual([2]);
    },
  );
});

test('an error that wraps an interruption does not fail the job, and is logged', async () => {
  const run = newJob();
  await expect(run((task) => task.step('a', () => task.snooze(5)).catch(fail))).rejects.toBeInstanceOf(Retry);
  expect(run.warnings()).toEqual([expect.stringContaining('"Error: refused" is ignored')]);
});

test('a job fails if it catches the error of a name that is used twice', async () => {
  const settled = newJob()((task) => Promise.allSettled([1, 2].map((n) => task.step('send', () => n))));
  await expect(settled).rejects.toThrow('step "send" is used twice');
});

test('a job fails if its list shrinks while it is processed', async () => {
  const list = [1, 2, 3, 4];
  await expect(newJob()((task) => task.processWithCheckpoints(list, () => list.shift()))).rejects.toThrow(
    'Pass a copy',
  );
});

test("a handler that retries after every error keeps a step's snooze, and uses up no retry", async () => {
  const run = newJob()((task) => task.step('a', () => task.snooze(5)).catch((exc: unknown) => task.retry({ exc })));
  await expect(run).rejects.toMatchObject({ plan: { retries: 0, countdownSeconds: 5 } });
});

test('a fallback step does not run after a snooze', async () => {
  const done: string[] = [];
  const first = newJob()((task) =>
    task.step('card', () => task.snooze(5)).catch(() => task.step('invoice', () => done.push('invoice'))),
  );
  await expect(first).rejects.toBeInstanceOf(Retry);
  expect(done).toEqual([]);
});

test('a job or plain task that catches its snooze outside all steps is snoozed', async () => {
  const handler = (task: TaskContext) => swallow(() => task.snooze(5)).then(() => 'caught');
  await expect(newJob()(handler)).rejects.toBeInstanceOf(Retry);
  await expect(newJob({})(handler)).rejects.toBeInstanceOf(Retry);
});

test('a handler that catches the pause of its list is paused all the same', async () => {
  const run = newJob();
  const caught = run((task) =>
    askToPause(task).then(() => task.processWithCheckpoints([1], fail).catch(() => 'paused')),
  );
  await expect(caught).rejects.toBeInstanceOf(Pause);
});

describe('the soft time limit', () => {
  test('leaves a step unfinished that catches it', async () => {
    const run = newJob();
    const first = run((task, abort) => task.step('a', () => (abort(new SoftTimeLimitExceeded()), 'partial')));
    await expect(first).rejects.toBeInstanceOf(SoftTimeLimitExceeded);
    expect(await run((task) => task.step('a', () => 'whole'))).toBe('whole');
  });

  test('may be caught by the handler, which succeeds with a warning', async () => {
    const run = newJob();
    const caught = run((task, abort) => task.step('a', () => abort(new SoftTimeLimitExceeded())).catch(() => 'late'));
    expect(await caught).toBe('late');
    expect(run.warnings()).toEqual([expect.stringContaining('succeeds with unfinished steps')]);
  });
});

test.each([new WorkerShutdownError(), new SoftTimeLimitExceeded()])(
  'a source that ends after %s is read on by the next run',
  async (reason) => {
    const run = newJob();
    const done: number[] = [];
    const first = run((task, abort) => {
      async function* read() {
        yield 1;
        abort(reason);
      }
      return task.step('import', () => task.processWithCursor({ ...upTo(3), read }, (n) => done.push(n)));
    });
    await expect(first).rejects.toBe(reason);
    await run((task) => task.step('import', () => task.processWithCursor(upTo(3), (n) => done.push(n))));
    expect(done).toEqual([1, 2, 3]);
  },
);

describe('a step that has thrown', () => {
  async function thrice<Result>(work: (attempt: number) => Promise<Result>): Promise<Result> {
    return work(1)
      .catch(() => work(2))
      .catch(() => work(3));
  }

  test('starts again in the same run, and skips its finished steps and items', async () => {
    const done: string[] = [];
    const result = await newJob()((task) =>
      thrice((attempt) =>
        task.step('outer', async () => {
          const inner = await task.step('inner', () => done.push('inner'));
          await task.processWithCheckpoints([1, 2], (n) =>
            task.step(`item ${n}`, () => (n === 2 && attempt < 3 ? fail() : done.push(`item ${n}`))),
          );
          return inner;
        }),
      ),
    );
    expect({ result, done }).toEqual({ result: 1, done: ['inner', 'item 1', 'item 2'] });
  });

  test('waits for its other branches before it starts again', async () => {
    const done: string[] = [];
    await newJob()((task) =>
      thrice((attempt) =>
        task.step('outer', () =>
          Promise.all([
            task.step('bad', () => attempt > 1 || fail()),
            task.step('slow', () => setImmediate().then(() => done.push('slow'))),
          ]),
        ),
      ),
    );
    expect(done).toEqual(['slow']);
  });

  test('rethrows an interruption without running', async () => {
    let starts = 0;
    const run = newJob()((task) => thrice(() => task.step('a', () => ((starts += 1), task.snooze(5)))));
    await expect(run).rejects.toBeInstanceOf(Retry);
    expect(starts).toBe(1);
  });

  test('keeps its name from the steps of other items', async () => {
    const run = newJob();
    const twice = run((task) =>
      task.processWithCheckpoints([1, 2], (n) => swallow(() => task.step('send', () => n > 1 || fail()))),
    );
    await expect(twice).rejects.toThrow('step "send" is used twice');
  });
});
