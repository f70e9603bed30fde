/** Steps, lists and cursors over several runs of one task. */
import { describe, expect, test } from '@jest/globals';
import { setImmediate } from 'node:timers/promises';
import { Celeriac, inBatches, Pause } from '../../../../../../src/index.ts';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import type { TaskContext } from '../../../../../../src/tasks/context/context.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';
import { until } from '../../../../../support/until.ts';
import { fail, newJob, upTo } from '../runs.ts';

const stored = async (task: TaskContext) => (await task.values()).getFields(keys.results('id'));

describe('task.step() in a job', () => {
  test.each([
    [undefined, undefined],
    [null, null],
    [new Date(5), new Date(5)],
    [{ toJSON: () => 'text' }, 'text'],
  ])(
    'a step with the result %p returns the same value when it first runs and when it is replayed',
    async (value, expected) => {
      const run = newJob();
      for (const work of [() => value, fail])
        expect(await run(async (task) => [await task.step('a', work)])).toEqual([expected]);
    },
  );

  test.each<[string, (task: TaskContext) => Promise<unknown>]>([
    ['step "a" cannot be stored', (task) => task.step('a', () => fail)],
    ['step "a" is larger than 8 MiB', (task) => task.step('a', () => 'x'.repeat(2 ** 23))],
    ['step "a" is used twice', (task) => task.step('a', () => task.step('a', () => 1))],
    ['step "a" needs a function', (task) => task.step('a', Promise.resolve() as never)],
    [
      'state cannot be used with concurrency',
      (task) => task.processWithCheckpoints([], fail, { state: {}, concurrency: 2 }),
    ],
    ['concurrency must be', (task) => task.processWithCursor(upTo(1), fail, { concurrency: 0 })],
    ['collect would keep', (task) => task.processWithCursor(upTo(1), fail, { collect: true } as never)],
    ['through a cursor', (task) => task.processWithCheckpoints(upTo(1).read(0) as never, fail)],
  ])('incorrect use fails with the error: %s', async (message, handler) => {
    await expect(newJob()(handler)).rejects.toThrow(message);
  });

  test('a result that cannot be read back fails its step, and is not stored', async () => {
    const run = newJob();
    const first = run((task) => task.step('a', () => ({ __type__: 'unknown', __value__: 1 })));
    await expect(first).rejects.toThrow('step "a" cannot be stored');
    expect(await run((task) => task.step('a', () => 1))).toBe(1);
  });

  describe.each<[string, (task: TaskContext, each: (n: number) => Promise<unknown>) => Promise<unknown>]>([
    ['other steps', (task, each) => task.step('1', () => each(1)).then(() => task.step('2', () => each(2)))],
    ['the items of a list', (task, each) => task.processWithCheckpoints([1, 2], each)],
    ['the items of a cursor', (task, each) => task.processWithCursor(upTo(2), each)],
  ])('inside %s', (_, forBoth) => {
    test('a name that is used twice fails every run until it is corrected', async () => {
      const run = newJob();
      const seen: number[] = [];
      const named = (name: (n: number) => string) =>
        run((task) => forBoth(task, (n) => task.step(name(n), () => seen.push(n))));
      await expect(named(() => 'send')).rejects.toThrow('used twice');
      await expect(named(() => 'send')).rejects.toThrow('used twice');
      await named((n) => `send ${n}`);
      expect(seen).toEqual([1, 2]);
    });

    test.each(['step', 'list'])('a %s whose pause is caught runs after the resume', async (kind) => {
      const run = newJob();
      const seen: number[] = [];
      const pausingAt = (at: number) => async (task: TaskContext) => {
        const values = await task.values();
        await values.delete(keys.pause('id'));
        await forBoth(task, async (n) => {
          if (n === at) await values.set(keys.pause('id'), '1', 60);
          const send = () => seen.push(n);
          await Promise.allSettled([
            kind === 'step' ? task.step(`send ${n}`, send) : task.processWithCheckpoints([n], send),
          ]);
        });
      };
      await expect(run(pausingAt(2))).rejects.toBeInstanceOf(Pause);
      await run(pausingAt(0));
      expect(seen).toEqual([1, 2]);
    });
  });

  test('a handler that catches the pause of a step pauses instead of succeeding', async () => {
    const paused = newJob()(async (task) => {
      await (await task.values()).set(keys.pause('id'), '1', 60);
      await Promise.allSettled([task.step('skipped', fail)]);
    });
    await expect(paused).rejects.toBeInstanceOf(Pause);
  });

  test('an item that catches the abort at the start of its step stays unfinished', async () => {
    const controller = new AbortController();
    const job = new Celeriac('shop').task('t', { bind: true }, (task) =>
      task.processWithCheckpoints([1, 2], async () => {
        controller.abort(new Error('stopped'));
        await Promise.allSettled([task.step('send', fail)]);
      }),
    );
    expect((await runTask(job, { controller })).checkpoint).toMatchObject({ processed_ids: [] });
  });

  test('a failed run waits for its started steps, and starts no others', async () => {
    const run = newJob();
    const first = run((task) =>
      Promise.all([
        task.step('bad', fail),
        task.step('slow', () => setImmediate(1)).then(() => task.step('next', () => 'early')),
      ]),
    );
    await expect(first).rejects.toThrow('refused');
    expect(await run((task) => Promise.all([task.step('slow', fail), task.step('next', () => 2)]))).toEqual([1, 2]);
  });

  test("a finished step's result survives later checkpoints and progress updates, and its loop state is deleted", async () => {
    const run = newJob();
    await run(async (task) => {
      await task.step('a', () => task.processWithCheckpoints([1], (n) => n, { collect: true }));
      await task.progress(10, 10);
      await task.checkpoint.save('own');
      await task.step('b', () => 2);
    });
    expect(await run((task) => task.step('a', fail))).toMatchObject({ results: [1] });
    expect(await run((task) => task.checkpoint.load())).toBe('own');
    expect(Object.keys(await run(stored)).join()).not.toContain('loop');
  });

  test('runTask starts from given steps, and returns the finished ones', async () => {
    const job = new Celeriac('shop').task('t', { bind: true }, async (task) => {
      const a = await task.step<number>('a', fail);
      return task.step('b', () => a + 1);
    });
    expect(await runTask(job, { steps: { a: 1 } })).toMatchObject({ result: 2, steps: { a: 1, b: 2 } });
  });
});

describe('a job that processes a list of items with checkpoints', () => {
  /** Finishes two items of `before`, and returns the items of `after` that the next run processes. */
  async function resumed(before: unknown[], after: unknown[], options = {}): Promise<unknown[]> {
    const run = newJob();
    const seen: unknown[] = [];
    await expect(
      run((task) => task.processWithCheckpoints(before, (_, i) => i < 2 || fail()).then(fail)),
    ).rejects.toThrow('refused');
    await run((task) => task.processWithCheckpoints(after, (item) => seen.push(item), options));
    return seen;
  }
  const rows = (...ids: unknown[]) => ids.map((id) => ({ id }));

  test.each<[string, unknown[], unknown[]]>([
    ['strings', ['a', 'b', 'c'], ['c', 'd', 'e']],
    ['numbers', [1, 2, 3], [3]],
    ['bigint ids', rows(1n, 2n, 3n), rows(3n, 4n, 5n)],
    ['repeated ids', rows(1, 1, 2), rows(1, 2, 2)],
    ['batches', inBatches(rows(1, 2, 3, 4, 5), 2), inBatches(rows(1, 2, 3, 5, 6), 2)],
    ['items without an identity', [{}, {}, {}, {}], [{}, {}, {}]],
    ['batches without an identity', inBatches([{}, {}, {}, {}, {}, {}], 2), inBatches([{}, {}, {}, {}, {}], 2)],
  ])(
    'resuming with a changed list of %s fails with an error that mentions the idOf option',
    async (_, before, after) => {
      await expect(resumed(before, after)).rejects.toThrow('idOf');
    },
  );

  test('the job resumes if only the end of its list has changed', async () => {
    expect(await resumed([1, 2, 3], [1, 2, 3, 4])).toEqual([3, 4]);
    expect(await resumed([1, 2, 3, 4], [1, 2, 4])).toEqual([4]);
    expect(await resumed(inBatches([1, 2, 3], 2), inBatches([1, 2, 3, 4, 5], 2))).toEqual([[3, 4], [5]]);
  });

  test('a job that gains an idOf option before it resumes does not skip an item whose id equals a finished index', async () => {
    expect(await resumed([7, 8, 1], [1], { idOf: (n: number) => n })).toEqual([1]);
  });

  test('progress before a list neither skips its items nor replaces its checkpoint', async () => {
    const run = newJob();
    const seen: number[] = [];
    const failingAt = (bad: number) => async (task: TaskContext) => {
      await task.progress(3, 3);
      await task.processWithCheckpoints([1, 2, 3], (n) => (n === bad ? fail() : seen.push(n)));
    };
    await expect(run(failingAt(2))).rejects.toThrow('refused');
    await run(failingAt(0));
    expect(seen).toEqual([1, 2, 3]);
  });

  test('concurrent items finish before a failure, and last_index stays before the failed one', async () => {
    const run = newJob();
    const each = async (n: number) => (n === 1 ? fail() : n);
    const first = run((task) =>
      task.processWithCheckpoints([1, 2, 3, 4], (n) => setImmediate(n).then(each), { concurrency: 3 }),
    );
    await expect(first).rejects.toThrow('refused');
    expect(await run((task) => task.checkpoint.load())).toMatchObject({ last_index: -1, processed_ids: [1, 2] });
  });
});

describe('a job that processes items from a cursor', () => {
  test('a resumed job continues after the last finished item, with its saved state', async () => {
    const run = newJob();
    const sum = (bad: number) => (task: TaskContext) =>
      task.processWithCursor(upTo(5), (n, _, state) => ((state.sum += n), n === bad && fail()), { state: { sum: 0 } });
    await expect(run(sum(4))).rejects.toThrow('refused');
    expect(await run(sum(3))).toEqual({ processed: 5, state: { sum: 15 } });
  });

  test('a slow item keeps the saved cursor from advancing, and limits how far the job reads ahead', async () => {
    const run = newJob();
    let last = 0;
    const each = (n: number) => (n === 2 ? until('the others', () => last > 1000).then(fail) : (last = n));
    await expect(run((task) => task.processWithCursor(upTo(5000), each, { concurrency: 4, every: 1 }))).rejects.toThrow(
      'refused',
    );
    expect(last).toBeLessThan(1010);
    const seen: number[] = [];
    const { processed } = await run((task) => task.processWithCursor(upTo(last + 1), (n) => seen.push(n)));
    expect({ seen, processed }).toEqual({ seen: [2, last + 1], processed: last + 1 });
  });

  test('the job fails on every run if two items have the same cursor', async () => {
    const run = newJob();
    const source = { ...upTo(0), read: (after: number) => [1, 1, 2].filter((n) => n > after) };
    const handler = (task: TaskContext) => task.processWithCursor(source, () => 0);
    await expect(run(handler)).rejects.toThrow('two items have the cursor 1');
    await expect(run(handler)).rejects.toThrow('two items have the cursor 1');
  });

  test('checkpointed loops inside an item leave no stored data once they finish', async () => {
    const run = newJob();
    await run((task) => task.processWithCursor(upTo(20), () => task.processWithCheckpoints([1, 2], () => 0)));
    expect(Object.keys(await run(stored)).sort()).toEqual([
      'celeriac:format',
      'celeriac:loop:/cursor0',
      'celeriac:steps',
    ]);
  });
});
