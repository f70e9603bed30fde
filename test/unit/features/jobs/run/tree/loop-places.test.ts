/** The block to which a step or loop belongs, also behind a queue that runs it in the async context of other code. */
import { describe, expect, test } from '@jest/globals';
import { AsyncResource } from 'node:async_hooks';
import { setImmediate } from 'node:timers/promises';
import { STANDARD_KEYS as keys } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { FORMAT_FIELD } from '../../../../../../src/features/jobs/store/format/journal-fields.ts';
import { Progress } from '../../../../../../src/features/jobs/store/journal/call-progress.ts';
import { IllegalStateError, inBatches, Pause, type TaskContext } from '../../../../../../src/index.ts';
import { fail, newJob, upTo } from '../runs.ts';

type Loop = (task: TaskContext, each: (n: number) => unknown) => Promise<unknown>;
type Pool = <Result>(work: () => Promise<Result>) => Promise<Result>;

/** Returns a function that calls back in the present context, as a connection does. */
function openPool(): Pool {
  const context = new AsyncResource('pool');
  return (work) => setImmediate().then(() => context.runInAsyncScope(work));
}

/** Outlasts a block that returns in the next turn. */
const failLater = () =>
  setImmediate()
    .then(() => setImmediate())
    .then(fail);
const pause = async (task: TaskContext) => (await task.values()).set(keys.pause('id'), '1', 60);
const unpause = async (task: TaskContext) => (await task.values()).delete(keys.pause('id'));

describe.each<[string, Loop]>([
  ['list', (task, each) => task.processWithCheckpoints([1, 2], each)],
  ['cursor', (task, each) => task.processWithCursor(upTo(2), each)],
])('a %s', (kind, loop) => {
  describe.each<[string, (task: TaskContext, work: () => Promise<unknown>) => Promise<unknown>]>([
    ['the handler', (_task, work) => work()],
    ['a step', (task, work) => task.step('both', work)],
    ['an item', (task, work) => task.processWithCheckpoints([1], work)],
  ])('in %s', (_block, around) => {
    test('is refused if it is the second, in every run and whatever is caught', async () => {
      const run = newJob();
      const seen: number[] = [];
      const handler = (task: TaskContext) =>
        around(task, () => loop(task, (n) => seen.push(n)).then(() => Promise.allSettled([loop(task, fail)])));
      await expect(run(handler)).rejects.toThrow(`a second ${kind} has started`);
      await expect(run(handler)).rejects.toThrow(`a second ${kind} has started`);
      expect(seen).toEqual([1, 2]);
    });

    test('may be the second in a job that 1.x has begun', async () => {
      const run = newJob();
      const seen: number[] = [];
      await run(async (task) => {
        await task.step('first', () => 1);
        const progress = new Progress({ id: 'id', keys, values: () => task.values(), call: () => '' });
        await progress.write('', { keepsCheckpoint: true, drop: [FORMAT_FIELD] });
      });
      const failingAt = (bad: number) => (task: TaskContext) =>
        around(task, async () => {
          for (const tens of [10, 20]) await loop(task, (n) => (tens + n === bad ? fail() : seen.push(tens + n)));
        });
      for (const bad of [12, 22]) await expect(run(failingAt(bad))).rejects.toThrow('refused');
      await run(failingAt(0));
      expect(seen).toEqual([11, 12, 21, 22]);
    });

    test.each([
      ['still runs', failLater],
      ['has failed', fail],
    ])('that was never awaited and %s fails the job, and leaves its block unfinished', async (_state, each) => {
      const run = newJob();
      const forgetting = run((task) => around(task, () => (void loop(task, each), setImmediate())));
      await expect(forgetting).rejects.toThrow('has returned without awaiting its list or cursor');
      await expect(run((task) => around(task, () => loop(task, fail)))).rejects.toThrow('refused');
    });

    type Use = (start: () => Promise<unknown>) => Promise<unknown>;
    const helper: Use = async (start) => [await start()];

    test.each<[string, Use]>([
      ['only a catch', (start) => (void start().catch(String).catch(String), setImmediate())],
      ['only a then', async (start) => void start().then(String, String)],
      ['a forgotten helper', async (start) => void helper(start).catch(String)],
      ['a forgotten helper after an await', (start) => setImmediate().then(() => void helper(start).catch(String))],
      ['a forgotten helper in a function that is not async', (start) => void helper(start).catch(String) as never],
    ])('fails the job if it has %s', async (_name, use) => {
      const forgetting = newJob()((task) => around(task, () => use(() => loop(task, failLater))));
      await expect(forgetting).rejects.toThrow('has returned without awaiting its list or cursor');
    });

    test.each<[string, Use]>([
      ['its catch is awaited', async (start) => await start().catch(String).catch(String)],
      ['its catch races a timer', (start) => Promise.race([start().catch(String), setImmediate()])],
      ['its helper races a timer', (start) => Promise.race([helper(start), setImmediate()])],
      ['its helper races a deadline that has passed', (start) => Promise.race([Promise.resolve(), helper(start)])],
      [
        'its helper starts it after the race',
        (start) => {
          const timer = setImmediate();
          void timer
            .then(String)
            .then(() => helper(start))
            .catch(String);
          return timer;
        },
      ],
      [
        'its then races a timer',
        (start) =>
          new Promise((resolve) => [start(), setImmediate()].forEach((each) => void each.then(resolve, resolve))),
      ],
      ['a sibling has failed', (start) => Promise.all([start(), Promise.reject(new Error('no'))]).catch(String)],
    ])('counts as awaited if %s', async (_name, use) => {
      await expect(
        newJob()((task) => around(task, () => use(() => loop(task, failLater))).then(() => 'ok')),
      ).resolves.toBe('ok');
    });

    test('counts as awaited if it races a timer', async () => {
      const race = (task: TaskContext) => Promise.race([loop(task, failLater), setImmediate()]);
      expect(await newJob()((task) => around(task, () => race(task)).then(() => 'time is up'))).toBe('time is up');
    });
  });

  test('may be restarted by a step with maxRetries, as the refusal of a second one says', async () => {
    const seen: number[] = [];
    const each = (n: number) => seen.push(n) === 2 && fail();
    const byHand = newJob()((task) => loop(task, fail).catch(() => loop(task, fail)));
    await expect(byHand).rejects.toThrow('put it into a step with the option maxRetries');
    await newJob()((task) =>
      task.step('rows', () => loop(task, each), { maxRetries: 1, retryBackoff: false, defaultRetryDelay: 0 }),
    );
    expect(seen).toEqual([1, 2, 2]);
  });

  /** Makes a run for each table, and returns the rows that were done. */
  async function syncTables(poolOf: (task: TaskContext) => Promise<Pool>): Promise<string[]> {
    const run = newJob();
    const seen: string[] = [];
    for (const tables of [['users'], ['users', 'orders']])
      await run(async (task) => {
        const pool = await poolOf(task);
        for (const table of tables)
          await task.step(table, () => pool(() => loop(task, (n) => seen.push(`${table}${n}`))));
      });
    return seen;
  }
  const outside = openPool();

  test.each<[string, (task: TaskContext) => Promise<Pool>]>([
    ['no run', async () => outside],
    ['another run', () => poolFrom((open) => newJob()((other) => other.step('other', open)))],
    ['a finished step', (task) => poolFrom((open) => task.step(`connect ${(opened += 1)}`, open))],
  ])('in the context of %s finds its step', async (_name, poolOf) => {
    expect(await syncTables(poolOf)).toEqual(['users1', 'users2', 'orders1', 'orders2']);
  });

  test("in the handler's context is refused before it takes the progress of another step", async () => {
    await expect(syncTables(async () => openPool())).rejects.toThrow(`unknown to which step or item a ${kind} belongs`);
  });

  test('is refused if several steps could have started it, unless its callback is bound', async () => {
    const run = newJob();
    const seen: string[] = [];
    const both = (bind: <Work extends () => unknown>(work: Work) => Work) => (task: TaskContext) =>
      Promise.allSettled(
        ['a', 'b'].map((name) =>
          task.step(name, () => outside(bind(() => loop(task, (n) => seen.push(`${name}${n}`))))),
        ),
      );
    await expect(run(both((work) => work))).rejects.toThrow('AsyncResource.bind()');
    await run(both((work) => AsyncResource.bind(work)));
    expect(seen.toSorted()).toEqual(['a1', 'a2', 'b1', 'b2']);
  });
});

let opened = 0;

async function poolFrom(inside: (open: () => void) => Promise<unknown>): Promise<Pool> {
  let pool: Pool = fail;
  await inside(() => void (pool = openPool()));
  return pool;
}

describe('a step in the context of other code', () => {
  const outside = openPool();

  test.each<[string, (task: TaskContext, work: () => Promise<unknown>) => Promise<unknown>]>([
    ['step', (task, work) => task.step('outer', work)],
    ['item', (task, work) => task.processWithCheckpoints([1], work)],
  ])('leaves the %s unfinished that has caught its pause', async (_kind, around) => {
    const run = newJob();
    const seen: number[] = [];
    const handler = (before: (task: TaskContext) => Promise<unknown>) => (task: TaskContext) =>
      around(task, () =>
        before(task).then(() => Promise.allSettled([outside(() => task.step('send', () => seen.push(1)))])),
      );
    await expect(run(handler(pause))).rejects.toBeInstanceOf(Pause);
    await run(unpause);
    await run(handler(unpause));
    expect(seen).toEqual([1]);
  });

  test('does not make the steps beside it repeat when it pauses', async () => {
    const run = newJob();
    const paused = Promise.withResolvers();
    const first = run((task) =>
      Promise.all([
        outside(() => task.step('slow', () => paused.promise.then(() => setImmediate(1)))),
        outside(() =>
          setImmediate()
            .then(() => pause(task))
            .then(() => task.step('next', fail).finally(() => paused.resolve(undefined))),
        ),
      ]),
    );
    await expect(first).rejects.toBeInstanceOf(Pause);
    expect(await run((task) => task.step('slow', fail))).toBe(1);
  });

  test('is replayed although an earlier run has stored it inside its item', async () => {
    const run = newJob();
    const first = run((task) => task.processWithCheckpoints([1], () => task.step('send', () => 7).then(fail)));
    await expect(first).rejects.toThrow('refused');
    const each = (task: TaskContext) => () => outside(() => task.step('send', fail));
    expect(await run((task) => task.processWithCheckpoints([1], each(task), { collect: true }))).toMatchObject({
      results: [7],
    });
  });

  test('is not deleted with the item whose context it has', async () => {
    const run = newJob();
    const [pool, started] = [Promise.withResolvers<Pool>(), Promise.withResolvers()];
    const first = run((task) => {
      const send = () => task.step('send', () => (started.resolve(undefined), setImmediate(7)));
      const each = (n: number) =>
        n === 1 ? (pool.resolve(openPool()), started.promise) : pool.promise.then((queued) => queued(send)).then(fail);
      return task.processWithCheckpoints([1, 2], each, { concurrency: 2 });
    });
    await expect(first).rejects.toThrow('refused');
    const seen: unknown[] = [];
    await run((task) =>
      task.processWithCheckpoints([1, 2], async (n) => seen.push([n, await task.step('send', fail)])),
    );
    expect(seen).toEqual([[2, 7]]);
  });
});

describe('a step that a queue starts in the context of another running item', () => {
  /** Each item charges in the context of the first. Both have done so before either ends. */
  function billing() {
    const charges: number[] = [];
    const bill = (failing: number[], isQueued: boolean) => (task: TaskContext) => {
      const charged = [Promise.withResolvers(), Promise.withResolvers()];
      let pool: Pool | undefined;
      const each = async (n: number) => {
        const charge = () => task.step(`charge ${n}`, () => charges.push(n));
        await (isQueued ? (pool ??= openPool())(charge) : charge());
        charged[n]?.resolve(undefined);
        if (isQueued) await Promise.all(charged.map(({ promise }) => promise));
        if (failing.includes(n)) await failLater();
      };
      return task.processWithCheckpoints([0, 1], each, { concurrency: 2, every: 1 });
    };
    return { charges, bill };
  }

  test.each([[[1]], [[0, 1]], [[0]]])(
    'runs once if the items %j are unfinished, and is deleted in the end',
    async (failing) => {
      const [run, { charges, bill }] = [newJob(), billing()];
      await expect(run(bill(failing, true))).rejects.toThrow('refused');
      await expect(run(bill(failing.slice(-1), false))).rejects.toThrow('refused');
      const fields = await run(async (task) => {
        await bill([], false)(task);
        return (await new Progress({ id: 'id', keys, values: () => task.values(), call: () => '' }).read()).fields;
      });
      expect(charges).toEqual([0, 1]);
      expect(Object.keys(fields)).toContain('celeriac:steps');
      expect(Object.keys(fields).filter((field) => field.includes('charge') || field.includes('held'))).toEqual([]);
    },
  );
});

test('a last batch that has grown runs its step again, although an earlier batch was unfinished', async () => {
  const run = newJob();
  const written: number[] = [];
  const writing = (rows: number[], before: () => unknown) => (task: TaskContext) => {
    const write = async (batch: number[], at: number) => {
      if (at === 0) await before();
      await task.step(`batch ${at}`, () => written.push(...batch));
    };
    return task.each('rows', inBatches(rows, 2), write, { concurrency: 2 });
  };
  await expect(run(writing([1, 2, 3], failLater))).rejects.toThrow('refused');
  await run(writing([1, 2, 3, 4], setImmediate));
  expect(written.toSorted()).toEqual([1, 2, 3, 3, 4]);
});

describe('a step that a queue moves between the handler and an item', () => {
  /** The handler's step `charge` runs in the context of an item, which is then saved. */
  async function chargeInItem(task: TaskContext): Promise<void> {
    const [pool, charged] = [Promise.withResolvers<Pool>(), Promise.withResolvers()];
    const each = () => (pool.resolve(openPool()), charged.promise);
    await Promise.all([
      task.step('rows', () => task.processWithCheckpoints([1], each)),
      pool.promise.then((queued) => queued(() => task.step('charge', () => 1))).then(charged.resolve),
    ]);
  }

  test('is refused once it was deleted with the item, whatever is caught', async () => {
    const run = newJob({ job: true, autoretryFor: [IllegalStateError] });
    await expect(run((task) => chargeInItem(task).then(fail))).rejects.toThrow('refused');
    const again = run((task) => task.step('charge', fail).catch(String));
    await expect(again).rejects.toThrow(/step "charge" has finished.*AsyncResource\.bind\(\)/u);
    await expect(again).rejects.toBeInstanceOf(IllegalStateError);
  });

  test('leaves its name to a later item', async () => {
    const run = newJob();
    await run(chargeInItem);
    const later = run((task) =>
      task.processWithCheckpoints([2], () => task.step('charge', () => 2), { collect: true }),
    );
    expect(await later).toMatchObject({ results: [2] });
  });

  test('leaves its name to the item that needs a shared step first in the next run', async () => {
    const run = newJob();
    let logins = 0;
    const failingAt = (bad: number) => (task: TaskContext) => {
      let login: Promise<number> | undefined;
      return task.each('rows', [1, 2], (row) =>
        row === bad ? fail() : (login ??= task.step('login', () => ++logins)),
      );
    };
    await expect(run(failingAt(2))).rejects.toThrow('refused');
    await run(failingAt(0));
    expect(logins).toBe(2);
  });

  test("is replayed in the handler's context while its item runs", async () => {
    const run = newJob();
    const send = (task: TaskContext, work: () => number) => task.step('send', work);
    const first = run((task) => task.processWithCheckpoints([1], () => send(task, () => 7).then(fail)));
    await expect(first).rejects.toThrow('refused');
    const second = run((task) => {
      const queued = openPool();
      return task.processWithCheckpoints([1], () => queued(() => send(task, fail)), { collect: true });
    });
    expect(await second).toMatchObject({ results: [7] });
  });
});
