import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TaskRevokedError } from '../../../src/errors.ts';
import { currentTask, type TaskContext } from '../../../src/tasks/context/context.ts';
import { type RunOutcome } from '../../../src/tasks/outcome/outcome.ts';
import { Ignore, Pause, Reject } from '../../../src/tasks/outcome/predicates.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { bench, type Bench } from './runtime.ts';

const run = async (
  handler: (...args: never[]) => unknown,
  options: object = {},
  args: unknown[] = [],
  kwargs: Record<string, unknown> = {},
): Promise<RunOutcome> => runBench(bench(handler, options), args, kwargs);

const runBench = async ({ definition, context }: Bench, args: unknown[] = [], kwargs = {}): Promise<RunOutcome> => {
  const outcome = await runTask(definition, context, args, kwargs);
  // Every outcome must be transferable to another process.
  expect(structuredClone(outcome)).toEqual(outcome);
  return outcome;
};

const throws = (value: unknown) => () => {
  throw value;
};

describe('a handler that throws while the release of a resource fails', () => {
  const using = (thrown: (task: TaskContext) => unknown) => async (task: TaskContext) => {
    await using _connection = { [Symbol.asyncDispose]: () => Promise.reject(new Error('not closed')) };
    await using _transaction = { [Symbol.asyncDispose]: () => Promise.reject(new Error('not rolled back')) };
    throw await thrown(task);
  };
  const declined = using(() => new RangeError('declined'));

  test('fails with its own error, and the traceback names each release', async () => {
    expect(await run(declined, { bind: true, throws: [RangeError] })).toMatchObject({
      exception: { excType: 'RangeError', excArgs: ['declined'] },
      traceback: expect.stringMatching(/declined.*release failed: Error: not rolled back\n.*: Error: not closed$/su),
      isExpected: true,
    });
  });

  test.each<[kind: string, what: string, handler: (task: TaskContext) => unknown]>([
    ['retry', 'an error in autoretryFor', declined],
    ['retry', 'retry()', using((task) => task.retry())],
    ['ignored', 'Ignore', using(() => new Ignore())],
    ['rejected', 'Reject', using(() => new Reject())],
    ['paused', 'Pause', using(() => new Pause())],
  ])('ends as %s after %s, and logs the release', async (kind, _what, handler) => {
    const own = bench(handler, { bind: true, autoretryFor: [RangeError] });
    expect(await runBench(own)).toMatchObject({ kind });
    expect(own.runtime.lines).toMatchObject([{ level: 'warn', error: { message: 'not closed' } }]);
  });

  test('shows all errors if it has thrown a text', async () => {
    expect(
      await run(
        using(() => 'declined'),
        { bind: true },
      ),
    ).toMatchObject({
      traceback: expect.stringMatching(/Includes: declined\n.*not rolled back\n.*not closed$/u),
    });
  });
});

describe('a handler that returns', () => {
  test.each<[what: string, handler: () => unknown, value: unknown]>([
    ['a value', () => 5, 5],
    ['a promise', async () => 5, 5],
    ['nothing', () => undefined, null],
    ['a promise of nothing', async () => undefined, null],
    ['null', () => null, null],
    ['a big integer', () => 2n ** 70n, 2n ** 70n],
    ['a thenable, such as a query builder', () => ({ then: (done: (value: number) => void) => done(5) }), 5],
  ])('%s succeeds', async (_what, handler, value) => {
    expect(await run(handler)).toMatchObject({ kind: 'success', value });
  });

  test('reports its runtime in seconds', async () => {
    const startedAt = performance.now();
    const outcome = await run(async () => sleep(50));
    const tookSeconds = (performance.now() - startedAt) / 1000;
    expect(outcome).toMatchObject({ kind: 'success', runtimeSeconds: expect.any(Number) });
    const { runtimeSeconds } = outcome as { runtimeSeconds: number };
    expect(runtimeSeconds).toBeGreaterThan(0.045);
    expect(runtimeSeconds).toBeLessThan(tookSeconds + 0.01);
  });

  test('exposes its context to nested calls through currentTask(), even after an await', async () => {
    const below = async (): Promise<string> => {
      await sleep(1);
      return currentTask().request.id;
    };
    expect(await run(async () => below())).toMatchObject({ value: 'id-1' });
  });

  test('receives its context and its bound arguments', async () => {
    const handler = (task: TaskContext, x: number, y = 2) => [task.name, x, y];
    expect(await run(handler, { bind: true }, [], { x: 1 })).toMatchObject({ value: ['tasks.t', 1, 2] });
  });
});

describe('a handler that throws', () => {
  test.each<[what: string, thrown: unknown, excType: string, excModule: string, excArgs: unknown[]]>([
    ['a TypeError', new TypeError('no'), 'TypeError', 'builtins', ['no']],
    ['an error of its own class', new (class NotFound extends Error {})('x'), 'NotFound', 'celeriac.errors', ['x']],
    ['a string', 'no', 'Error', 'celeriac.errors', ['no']],
    ['a number', 5, 'Error', 'celeriac.errors', [5]],
    ['a big integer', 5n, 'Error', 'celeriac.errors', [5n]],
    ['a symbol', Symbol('s'), 'Error', 'celeriac.errors', ['<Symbol(s)>']],
    ['undefined', undefined, 'Error', 'celeriac.errors', []],
    ['null', null, 'Error', 'celeriac.errors', [null]],
    ['a function', throws, 'Error', 'celeriac.errors', ['<function throws>']],
    ['a plain object', { a: [1] }, 'Error', 'celeriac.errors', [{ a: [1] }]],
    [
      'an error with arguments',
      Object.assign(new Error('x'), { excArgs: ['x', new Date(0), new RangeError('r'), () => 0, { deep: [1n] }, NaN] }),
      'Error',
      'celeriac.errors',
      ['x', new Date(0), "RangeError('r')", '<function <lambda>>', { deep: [1n] }, NaN],
    ],
  ])('%s fails with the matching exception type', async (_what, thrown, excType, excModule, excArgs) => {
    for (const handler of [throws(thrown), async () => throws(thrown)()]) {
      expect(await run(handler)).toMatchObject({
        kind: 'failure',
        exception: { excType, excModule, excArgs },
        isExpected: false,
      });
    }
  });

  test('a proxy that throws on every access still produces a failure', async () => {
    const evil = new Proxy(
      {},
      {
        get: () => {
          throw new Error('look away');
        },
        getPrototypeOf: () => {
          throw new Error('look away');
        },
      },
    );
    expect(await run(throws(evil))).toMatchObject({ kind: 'failure' });
    const carrier = Object.assign(new Error('x'), { excArgs: [evil] });
    expect(await run(throws(carrier))).toMatchObject({ exception: { excArgs: ['<unrepresentable object>'] } });
  });

  test('an error whose argument looks like a __type__ marker stores that argument as its repr', async () => {
    const args = [{ id: 1, of: { __type__: 'cat', __value__: 1 } }, { __type__: 'cat' }];
    expect(await run(throws(Object.assign(new Error('x'), { excArgs: args })))).toMatchObject({
      exception: { excArgs: ["{'id': 1, 'of': {'__type__': 'cat', '__value__': 1}}", { __type__: 'cat' }] },
    });
  });

  test('an error with a circular argument stores that argument as its repr', async () => {
    const cycle: unknown[] = [];
    cycle.push(cycle);
    expect(await run(throws(Object.assign(new Error('x'), { excArgs: [cycle] })))).toMatchObject({
      exception: { excArgs: ['[[...]]'] },
    });
  });

  test('a stack overflow fails as RangeError', async () => {
    const deep = (): number => deep() + 1;
    expect(await run(deep)).toMatchObject({ kind: 'failure', exception: { excType: 'RangeError' } });
  });

  test('an error gets a traceback with the stacks of that error and its causes', async () => {
    const outcome = await run(throws(new Error('outer', { cause: new TypeError('inner') })));
    expect((outcome as { traceback: string }).traceback).toMatch(
      /^Error: outer\n {4}at [^]*\n\nCaused by: TypeError: inner\n {4}at /u,
    );
    expect(await run(throws('text'))).toMatchObject({ traceback: null });
    const own = new Error('own');
    own.cause = own;
    expect((await run(throws(own))) as { traceback: string }).toMatchObject({ kind: 'failure' });
  });

  test('the traceback of an AggregateError names its inner errors, also if it is a cause', async () => {
    const refused = new AggregateError([new Error('refused ::1:80'), new Error('refused 127.0.0.1:80')]);
    const traceback = expect.stringMatching(
      /\nIncludes: Error: refused ::1:80\nIncludes: Error: refused 127.0.0.1:80$/u,
    );
    expect(await run(throws(refused))).toMatchObject({ traceback });
    expect(await run(throws(new TypeError('fetch failed', { cause: refused })))).toMatchObject({ traceback });
  });

  test.each<[kinds: unknown[], isExpected: boolean]>([
    [[RangeError, TypeError], true],
    [[Error], true],
    [['TypeError'], true],
    [[RangeError, 'KeyError'], false],
  ])('an error marks it as expected only if it matches throws: %p', async (kinds, isExpected) => {
    expect(await run(throws(new TypeError('x')), { throws: kinds })).toMatchObject({ isExpected });
  });
});

describe('invalid arguments', () => {
  test("fail the task with Python's TypeError message", async () => {
    const add = (x: number, y: number) => x + y;
    expect(await run(add, {}, [5], { wrong_arg: 5 })).toMatchObject({
      kind: 'failure',
      exception: {
        excType: 'TypeError',
        excModule: 'builtins',
        excArgs: ["add() got an unexpected keyword argument 'wrong_arg'"],
      },
    });
  });

  test.each([z.object({ x: z.number() }), z.object({ x: z.number().refine(async (x) => x > 0) })])(
    'fail the task as ValidationError before its handler runs',
    async (args) => {
      let ran = 0;
      const handler = () => (ran += 1);
      expect(await run(handler, { args }, ['x'])).toMatchObject({
        kind: 'failure',
        exception: { excType: 'ValidationError', excModule: 'celeriac.errors' },
      });
      expect(ran).toBe(0);
      expect(await run(handler, { args }, [1])).toMatchObject({ kind: 'success', value: 1 });
    },
  );
});

describe('control flow', () => {
  test('retry() produces a retry outcome with the options of the next attempt and the causing error', async () => {
    const handler = async (task: TaskContext) => {
      throw task.retry({ countdown: 5, exc: new TypeError('x') });
    };
    expect(await run(handler, { bind: true })).toMatchObject({
      kind: 'retry',
      plan: { retries: 1, countdownSeconds: 5 },
      cause: { excType: 'TypeError', excModule: 'builtins', excArgs: ['x'] },
      message: "Retry in 5s: TypeError('x')",
      traceback: expect.stringMatching(/Caused by: TypeError: x/u),
    });
    expect(await run((task: TaskContext) => task.retry(), { bind: true })).toMatchObject({
      kind: 'retry',
      plan: { countdownSeconds: 180 },
      cause: null,
    });
  });

  test('Ignore and Reject produce the outcomes ignored and rejected', async () => {
    expect(await run(throws(new Ignore()))).toMatchObject({ kind: 'ignored' });
    expect(await run(throws(new Reject()))).toMatchObject({ kind: 'rejected', requeue: false, reason: null });
    expect(await run(throws(new Reject(new Error('busy'), { requeue: true })))).toMatchObject({
      kind: 'rejected',
      requeue: true,
      reason: 'Error: busy',
    });
  });

  test('a Reject from another copy of the package is recognized by its code', async () => {
    const foreign = Object.assign(new Error('reject'), { code: 'CELERIAC_REJECT', requeue: true, reason: 5 });
    expect(await run(throws(foreign))).toMatchObject({ kind: 'rejected', requeue: true, reason: '5' });
  });
});

describe('a run that is aborted', () => {
  const waits = async (task: TaskContext) => sleep(10_000, null, { signal: task.signal });

  test('fails with the abort reason, even if Node.js wrapped it in an AbortError', async () => {
    const bed = bench(waits, { bind: true });
    const outcome = runBench(bed);
    bed.controller.abort(Object.assign(new Error('soft'), { excType: 'SoftTimeLimitExceeded', excArgs: [] }));
    expect(await outcome).toMatchObject({
      kind: 'failure',
      exception: { excType: 'SoftTimeLimitExceeded', excArgs: [] },
    });
  });

  class APIUserAbortError extends Error {}

  test.each<[string, Error]>([
    ['axios', Object.assign(new Error('canceled'), { name: 'CanceledError', code: 'ERR_CANCELED' })],
    ['execa', Object.assign(new Error('Command was canceled: ffmpeg'), { name: 'ExecaError', isCanceled: true })],
    ["OpenAI's client", new APIUserAbortError('Request was aborted.')],
  ])('fails with the abort reason when %s throws its own cancellation error', async (_library, thrown) => {
    const bed = bench(throws(thrown));
    bed.controller.abort(Object.assign(new Error('soft'), { excType: 'SoftTimeLimitExceeded', excArgs: [] }));
    expect(await runBench(bed)).toMatchObject({ exception: { excType: 'SoftTimeLimitExceeded' } });
  });

  test('succeeds if the handler catches the abort and returns', async () => {
    const bed = bench(async (task: TaskContext) => waits(task).catch(() => 0), { bind: true });
    const outcome = runBench(bed);
    bed.controller.abort(new Error('soft'));
    expect(await outcome).toMatchObject({ kind: 'success', value: 0 });
  });

  test('by a revoke ends as revoked, even if the handler throws a retry', async () => {
    const handler = async (task: TaskContext) =>
      waits(task).catch((exc: unknown) => {
        throw task.retry({ exc });
      });
    const bed = bench(handler, { bind: true });
    const outcome = runBench(bed);
    bed.controller.abort(new TaskRevokedError('terminated'));
    expect(await outcome).toEqual({ kind: 'revoked', reason: 'terminated', signum: null });
  });

  test("fails with the handler's error if that is unrelated to the abort", async () => {
    const bed = bench(throws(new TypeError('own')));
    bed.controller.abort(new Error('soft'));
    expect(await runBench(bed)).toMatchObject({ kind: 'failure', exception: { excType: 'TypeError' } });
  });
});
