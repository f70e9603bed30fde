/** The handler's own checkpoint: who may write it, how long a position lasts, and which arguments it belongs to. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { Ignore, type TaskContext } from '../../../../src/index.ts';
import { useRedis } from '../../../support/fixture.ts';
import { openShop } from '../../../support/shop.ts';
import { until } from '../../../support/until.ts';

const server = useRedis();
let shop: ReturnType<typeof openShop>;
beforeEach(() => void (shop = openShop(server.freshDb())));

type Action = (task: TaskContext) => unknown;

const ROWS = [0, 1, 2, 3];
const retry = (task: TaskContext, options = {}) => task.retry({ countdown: 0, ...options });
const askPause = (task: TaskContext) => shop.jobs.pauseJob(task.request.id);
const pause = (task: TaskContext, data?: unknown) => askPause(task).then(() => task.pausePoint(data));
const load = (task: TaskContext) => task.checkpoint.load();
const fail = () => Promise.reject(new Error('a bad row'));
const save = (data: unknown) => (task: TaskContext) => task.checkpoint.save(data);
const report =
  (current: number, total = 100) =>
  (task: TaskContext) =>
    task.progress(current, total);
const clear = (task: TaskContext) => task.checkpoint.clear();
const pass = (data: unknown) => (task: TaskContext) => task.pausePoint(data);
/** What `ResumableTask.saveProgressCheckpoint` calls. */
const saveProgress = (task: TaskContext) => task.job.saveProgressNow(50, 100, {});
const halfList = (task: TaskContext) => task.processWithCheckpoints(ROWS, (row) => row === 2 && fail());

/** Returns the rows that the list has processed in this run. */
async function list(task: TaskContext) {
  const rows: number[] = [];
  await task.processWithCheckpoints(ROWS, (row) => rows.push(row));
  return rows;
}

/** Runs a job in which each run has a list of actions, resumes it when it stops, and returns its last action's result. */
async function play(runs: Action[][], options: object = {}) {
  const { app, jobs, reaches, start } = shop;
  const left = [...runs];
  let hasReturned = false;
  const afterReturn = () => void (hasReturned = true);
  const job = app.task(
    randomUUID(),
    { bind: true, job: true, afterReturn, ...options },
    async (task, table = { name: 'a' }, resume_from = null) => {
      Object.assign(task.local, { table, resume_from });
      let result;
      hasReturned = false;
      for (const action of left.shift() ?? []) result = await action(task);
      return result;
    },
  );
  await start();
  for (let id = await jobs.createJob(job.name, { args: [{ name: 'a' }] }); ; id = await jobs.resumeJob(id)) {
    const status = await reaches(id, 'completed', 'paused', 'failed');
    if (status === 'failed') await until('the hooks have run', () => hasReturned);
    if (status !== 'completed' && left.length > 0) continue;
    expect(left).toEqual([]);
    return app.asyncResult(id).get();
  }
}

const position = { next: 40 };
const note = { note: 'x' };
const step = (task: TaskContext) => task.step('import', () => (task.local['table'] as { name: string }).name);
const parameter = (task: TaskContext) => task.local['resume_from'];
const startsOver = () => shop.lines.filter((line) => line.includes('starts over'));

/** Returns an action that calls `onError` in a `catch` around `action`, and rethrows. */
const inCatch = (action: Action, onError: Action) => async (task: TaskContext) => {
  try {
    await action(task);
  } catch (error) {
    await onError(task);
    throw error;
  }
};

/** Returns an action that stores a checkpoint as another program has. */
const store =
  (data: unknown, marks = {}) =>
  (task: TaskContext) =>
    shop.app.broker.command(
      'SET',
      task.checkpoint.key,
      JSON.stringify({ task_name: task.name, timestamp: 1, ...marks, data }),
    );

describe('progress', () => {
  test.each([
    ['a retry', retry],
    ['a pause', pause],
    ['a failure', fail],
  ])('is only shown, and the run after %s logs that it starts over', async (_name, stop) => {
    expect(await play([[report(30), stop], [load]])).toBeNull();
    expect(startsOver()).toEqual([expect.stringContaining('It had reported 30 of 100')]);
  });

  test.each<[string, Action[]]>([
    ['a position', [report(30), save(position), retry]],
    ['a step', [report(30), step, retry]],
    ['no progress', [retry]],
    ['a finished pass', [report(100), retry]],
  ])('causes no such line after %s', async (_name, first) => {
    await play([first, [load]]);
    expect(startsOver()).toEqual([]);
  });

  test('causes no such line with checkpointOnProgress, if the job has stopped before its first save', async () => {
    expect(await play([[report(2), retry], [load]], { checkpointOnProgress: true })).toBeNull();
    expect(startsOver()).toEqual([]);
  });

  test('is the position with checkpointOnProgress, also after a save of an earlier run', async () => {
    const runs = [[save(position), fail], [report(50), retry], [load]];
    expect(await play(runs, { checkpointOnProgress: true })).toEqual({
      current: 50,
      total: 100,
      timestamp: expect.any(String),
    });
  });

  test('is saved by saveProgressCheckpoint without the option', async () => {
    expect(await play([[saveProgress, report(80), fail], [load]])).toMatchObject({ current: 50 });
  });

  test.each([
    [undefined, 50],
    [false, 20],
  ])('that 1.4.6 has saved moves on, with the option %s, to %i', async (checkpointOnProgress, current) => {
    const old = store({ current: 20, total: 100 }, { saved_by: 'progress' });
    expect(await play([[old, retry], [report(50), retry], [load]], { checkpointOnProgress })).toMatchObject({
      current,
    });
  });

  test.each(['false', 0])('refuses the option %j at registration', (value) => {
    expect(() => shop.app.task('job', { checkpointOnProgress: value as never }, () => null)).toThrow(
      /checkpointOnProgress.*true or false/u,
    );
  });
});

describe('two writers in one run', () => {
  const swallowed = (action: Action) => (task: TaskContext) => Promise.resolve(action(task)).catch(String);
  const cursor = (task: TaskContext) =>
    task.processWithCursor({ start: -1, read: (after) => ROWS.slice(after + 1), cursorOf: (row) => row }, String);

  test.each<[string, Action[], string]>([
    ['progress and a save', [report(10), save(position)], 'checkpointOnProgress to false'],
    ['a pause point and progress', [pass(position), report(10)], 'checkpointOnProgress to false'],
    ['progress and a list', [report(10), list], 'Use task.each'],
    ['a save and a list', [save(position), list], 'Use task.each'],
    ['a list and a save whose error is caught', [list, swallowed(save(position))], 'Use task.each'],
    ['a cursor and a position that is loaded', [load, cursor, save(position)], 'Use task.each'],
  ])('fail the job without a retry: %s', async (_name, actions, cure) => {
    const options = { checkpointOnProgress: true, autoretryFor: [Error], defaultRetryDelay: 0 };
    await expect(play([actions], options)).rejects.toThrow(cure);
  });

  test('do not include a list in a step, or a cursor beside a note', async () => {
    const inStep = (task: TaskContext) => task.step('list', () => list(task));
    expect(await play([[save(note), cursor, inStep]])).toEqual(ROWS);
  });

  test('do not include a catch around a list, whose save is merged', async () => {
    const both = async (task: TaskContext) => [await load(task), await list(task)];
    expect(await play([[inCatch(halfList, save(note))], [both]])).toEqual([expect.objectContaining(note), [2, 3]]);
  });
});

describe("a hook's save", () => {
  test.each([
    [position, note, { ...position, ...note }],
    [position, { next: 0 }, { next: 0 }],
    [40, note, 40],
    [40, 0, 0],
  ])('after the position %j of %j leaves %j', async (saved, data, loaded) => {
    expect(await play([[save(saved), fail], [load]], { onFailure: save(data) })).toEqual(loaded);
  });

  test('keeps the finished items of a list', async () => {
    expect(await play([[halfList], [list]], { onFailure: save(note) })).toEqual([2, 3]);
  });
});

describe('the position of a pause', () => {
  const pauseAt40 = (task: TaskContext) => pause(task, position);
  const ofOldPause = [store(position), pause];

  test.each<[string, Action[], Action[], unknown]>([
    ['stays until the resumed run moves on', [pauseAt40], [retry], position],
    ['is dropped then', [pauseAt40], [pass(position), retry], null],
    ['is dropped although a pause follows', [pauseAt40], [pass(position), pause], null],
    ['stays if the handler has saved before', [save({ next: 30 }), pauseAt40], [pass(position), retry], position],
    ['gives way to a save', [pauseAt40], [save({ next: 50 }), pass(position), retry], { next: 50 }],
    ['of 1.4.6 is dropped before a new pass', ofOldPause, [pass(position), retry], null],
    ['of 1.4.6 outlasts a failure', ofOldPause, [pass(position), fail], position],
  ])('%s', async (_name, first, second, loaded) => {
    const both = async (task: TaskContext) => [await load(task), parameter(task)];
    expect(await play([first, second, [both]])).toEqual([loaded, loaded]);
  });
});

describe('a handler that has seen its pause flag', () => {
  const look = (task: TaskContext) => task.job.isPauseAsked();
  const withdraw = (task: TaskContext) => shop.jobs.resumeJob(task.request.id);
  const done = () => 'done';

  test.each([
    ['returns', done],
    ['throws Ignore', () => Promise.reject(new Ignore())],
  ])('is paused if it %s', async (_name, leave) => {
    expect(await play([[clear, askPause, look, save(position), leave], [load]])).toEqual(position);
  });

  test.each<[string, Action[]]>([
    ['clears its checkpoint', [clear]],
    ['sees it withdrawn', [withdraw, look]],
  ])('completes if it %s', async (_name, actions) => {
    expect(await play([[askPause, look, ...actions, done]])).toBe('done');
  });
});

describe('a list', () => {
  test('ignores the progress that an earlier run has saved', async () => {
    expect(await play([[report(2, 4), retry], [list]], { checkpointOnProgress: true })).toEqual(ROWS);
  });

  test.each([
    { last_index: 1 },
    { current: 2, total: 4, timestamp: '2026-01-01T00:00:00.123456' },
    { current: 2, total: 4, timestamp: '2026-01-01T00:00:00.123Z' },
  ])("starts at the handler's %j", async (data) => {
    expect(await play([[save(data), retry], [list]])).toEqual([2, 3]);
  });
});

describe('after clear()', () => {
  const all = async (task: TaskContext) => [await load(task), parameter(task)];

  test('a resumed job loads nothing', async () => {
    expect(
      await play([
        [save(position), step, pause],
        [clear, load],
      ]),
    ).toBeNull();
  });

  test.each([
    ['a retry', retry],
    ['a pause', pause],
    ['a failure', fail],
  ])('the run after %s starts clean, also in its parameter', async (_name, stop) => {
    expect(await play([[save(position), pause], [clear, stop], [all]])).toEqual([null, null]);
  });
});

describe('other arguments', () => {
  const args = [{ name: 'b' }];
  const retryWith = (options: object) => (task: TaskContext) => retry(task, options);
  const replace =
    (checkpoint?: 'keep' | 'clear', next = args) =>
    (task: TaskContext) =>
      task.replace(shop.app.signature(task.name, { args: next }), checkpoint && { checkpoint });
  const change = (task: TaskContext) => Object.assign(task.local['table'] as object, args[0]);
  const snooze = (checkpoint?: 'keep' | 'clear') => (task: TaskContext) => task.snooze(0, checkpoint && { checkpoint });
  const table = (task: TaskContext) => task.local['table'];

  test.each<[string, Action[][]]>([
    ['a retry after a save', [[save(position), retryWith({ args })]]],
    ['a retry after a step', [[step, retryWith({ kwargs: { table: args[0] } })]]],
    ['a retry after a list', [[list, retryWith({ args })]]],
    ['a retry that does not throw', [[step, retryWith({ args, throw: false })]]],
    ['a retry after the save of an earlier run', [[save(position), retry], [retryWith({ args })]]],
    ['a replacement after a save', [[save(position), replace()]]],
  ])('fail the job in %s', async (_name, runs) => {
    await expect(play(runs)).rejects.toThrow(/checkpoint: 'keep'.*checkpoint: 'clear'/u);
  });

  test.each<[string, Action]>([
    ['retry', retryWith({ checkpoint: 'Clear' as 'clear' })],
    ['snooze', snooze('Clear' as 'clear')],
    ['replace', replace('Clear' as 'clear')],
  ])('%s refuses a misspelled choice, which would keep the position', async (_name, action) => {
    await expect(play([[save(position), action]])).rejects.toThrow(`must be 'keep' or 'clear', not "Clear"`);
  });

  test.each<[string, Action[], unknown]>([
    ['a retry that keeps it', [retryWith({ args, checkpoint: 'keep' })], position],
    ['a retry that clears it', [retryWith({ args, checkpoint: 'clear' })], null],
    ['a retry after clear()', [clear, retryWith({ args })], null],
    ['a retry that names the same arguments', [retryWith({ kwargs: { table: { name: 'a' } } })], position],
    ['a snooze that keeps it', [change, snooze('keep')], position],
    ['a snooze that clears it', [change, snooze('clear')], null],
    ['a snooze without a change', [snooze()], position],
    ['a replacement that keeps it', [replace('keep')], position],
    ['a replacement that clears it', [replace('clear')], null],
    ['a replacement by the same call', [replace(undefined, [{ name: 'a' }])], position],
  ])('get the right position from %s', async (_name, actions, loaded) => {
    expect(await play([[save(position), ...actions], [load]])).toEqual(loaded);
  });

  describe('that are only written differently', () => {
    const once = async (task: TaskContext, next: object) => {
      const first = await task.step('first', () => task.request.retries);
      if (task.request.retries === 0) throw retry(task, next);
      return first;
    };
    const options = { bind: true, job: true } as const;

    test('are the same if a literal default is written out', async () => {
      const job = shop.app.task('literal', options, (task, id: number, size = 10, tags = []) =>
        once(task, { args: [id, size, tags] }),
      );
      await shop.start();
      expect(await (await job.delay(1)).get()).toBe(0);
    });

    test('are the same if only the order of keys differs', async () => {
      const job = shop.app.task('order', options, (task, _page: object) => once(task, { args: [{ to: 2, from: 1 }] }));
      await shop.start();
      expect(await (await job.delay({ from: 1, to: 2 })).get()).toBe(0);
    });

    test('are the same if a schema has filled in a default, unlike with another value or an undeclared keyword', async () => {
      const changes = [{}, { size: 20 }, { page: 2 }];
      const schema = z.object({ at: z.number(), size: z.number().default(10) });
      const job = shop.app.task('schema', { ...options, args: schema }, (task, input) =>
        once(task, { kwargs: { ...input, ...changes[input.at] } }),
      );
      await shop.start();
      expect(await (await job.delay({ at: 0 })).get()).toBe(0);
      for (const at of [1, 2]) await expect((await job.delay({ at })).get()).rejects.toThrow('changes the arguments');
    });
  });

  test.each([
    ['keep', 'a'],
    ['clear', 'b'],
  ])('with %s get the step result %s', async (checkpoint, result) => {
    expect(await play([[step, retryWith({ args, checkpoint })], [step]])).toBe(result);
  });

  test.each([
    ['a retry', retryWith({ args })],
    ['a replacement', replace()],
  ])('need no option in %s for progress that 1.4.6 has saved, and start clean', async (_name, next) => {
    const old = store({ current: 20, total: 100 }, { saved_by: 'progress' });
    expect(await play([[old, retry], [report(50), next], [load]])).toBeNull();
  });

  test('need no option if the only step has failed', async () => {
    const failing = (task: TaskContext) => task.step('import', fail);
    expect(await play([[inCatch(failing, retryWith({ args }))], [step]])).toBe('b');
  });

  test('cannot keep steps in a replacement', async () => {
    await expect(play([[step, replace('keep')]])).rejects.toThrow('a replacement cannot keep steps');
  });

  test.each([
    ['keep', 'a'],
    ['clear', 'b'],
  ] as const)('reach the runs after a snooze with %s, which get the step result %s', async (choice, result) => {
    const both = async (task: TaskContext) => [table(task), await step(task)];
    expect(await play([[step, change, snooze(choice)], [fail], [both]])).toEqual([args[0], result]);
  });

  test('need no option in a suspension, which repeats the call', async () => {
    // A sleep would end in its run if this process stalled, so a value ends the wait once the job is suspended.
    const waiter = Promise.withResolvers<string>();
    const wait = (task: TaskContext) => (waiter.resolve(task.request.id), task.waitFor('go'));
    const wake = async (id: string) => {
      await until('the suspension', async () => (await shop.jobs.getJob(id)).waiting);
      await shop.jobs.sendToJob(id, 'go');
    };
    const [result] = await Promise.all([play([[step, change, wait], [table]]), waiter.promise.then(wake)]);
    expect(result).toEqual({ name: 'a' });
  });

  test.each<[string, Action[][]]>([
    ['an automatic retry', [[change, fail]]],
    ['an automatic retry after a step', [[step, change, fail]]],
    ['a retry after a step', [[step, change, retry]]],
    ['a snooze after a save', [[save(position), change, snooze()]]],
    [
      'a retry in a resumed job',
      [
        [save(position), pause],
        [load, change, retry],
      ],
    ],
    [
      'an automatic retry in a resumed job',
      [
        [save(position), pause],
        [change, fail],
      ],
    ],
  ])('do not come from a change in place before %s', async (_name, runs) => {
    expect(await play([...runs, [table]], { autoretryFor: [Error], defaultRetryDelay: 0 })).toEqual({ name: 'a' });
    expect(shop.warnings()).toEqual([]);
  });

  test.each([
    ['retry', retry],
    ['snooze', snooze()],
  ])('come from a change in place before a %s that keeps nothing', async (_name, next) => {
    expect(await play([[change, next], [table]], { autoretryFor: [Error] })).toEqual(args[0]);
  });

  test('are those with which a failed job resumes', async () => {
    expect(await play([[retryWith({ args })], [fail], [table]])).toEqual(args[0]);
  });

  test('may be values that only pickle can carry', async () => {
    shop = openShop(server.freshDb(), { acceptContent: ['json', 'pickle'] });
    const size = (task: TaskContext) => (table(task) as Set<number>).size;
    expect(await play([[retryWith({ args: [new Set([1, 2])], serializer: 'pickle' })], [size]])).toBe(2);
  });

  test('replace the first ones in a resume from Python', async () => {
    const { app, jobs, reaches, start } = shop;
    app.task('pages', { bind: true, job: true }, (task, page: number) => {
      if (task.request.id === 'resumed') return page;
      return page === 1 ? retry(task, { args: [2] }) : fail();
    });
    await start();
    const id = await jobs.createJob('pages', { args: [1] });
    await reaches(id, 'failed');
    const resume = { taskId: 'resumed', args: [1], headers: { metadata: { resumed_from: id } } };
    expect(await (await app.sendTask('pages', resume)).get()).toBe(2);
  });
});
