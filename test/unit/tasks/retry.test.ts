import { describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { CircuitOpenError } from '../../../src/errors.ts';
import { PythonError } from '../../../src/protocol/exceptions.ts';
import type { TaskContext } from '../../../src/tasks/context/context.ts';
import { type RetryOutcome, type RunOutcome } from '../../../src/tasks/outcome/outcome.ts';
import { Ignore, Reject } from '../../../src/tasks/outcome/predicates.ts';
import { backoffSeconds, nextArguments, type Arguments } from '../../../src/tasks/retry.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { bench } from './runtime.ts';

class Flaky extends Error {}
class VeryFlaky extends Flaky {}

const throws = (thrown: unknown) => () => {
  throw thrown;
};

async function run(handler: (...args: never[]) => unknown, options: object, retries = 0): Promise<RunOutcome> {
  const { definition, context } = bench(handler, options, { retries });
  return runTask(definition, context, [], {});
}

const countdownOf = (outcome: RunOutcome): number | null => (outcome as RetryOutcome).plan.countdownSeconds;

test('a task can retry with arguments that only YAML can serialize', async () => {
  const args = [new Set(['a'])];
  const { definition, context } = bench((task: TaskContext, _given: unknown) => task.retry(), { bind: true }, { args });
  expect(await runTask(definition, context, args, {})).toMatchObject({ kind: 'retry' });
});

describe('a retry with unserializable arguments fails the task', () => {
  const cat = { __type__: 'cat', __value__: 1 };
  test.each<[options: object, args: unknown[], why: string]>([
    [{ args: [1, () => 1] }, [], 'cannot encode args[1]: a function is not serializable'],
    [{ kwargs: { a: { b: Symbol('b') } } }, [], 'cannot encode kwargs.a.b: a symbol is not serializable'],
    [{ args: [cat] }, [], 'unknown __type__ "cat": register it'],
    [{}, [{ changed: () => 1 }], 'cannot encode args[0].changed: a function is not serializable'],
  ])('%j', async (options, args, why) => {
    const retries = (task: TaskContext, _given = null): unknown => task.retry(options);
    const { definition, context } = bench(retries, { bind: true, autoretryFor: [Error] }, { args });
    expect(await runTask(definition, context, args, {})).toMatchObject({
      kind: 'failure',
      exception: { excType: 'EncodeError', excArgs: [expect.stringContaining(`the retry can't be sent: ${why}`)] },
      traceback: expect.stringMatching(/Caused by: Retry.*retry\.test/s) as unknown,
    });
  });
});

test('retry(error) uses the error as the cause, and its headers are not an option', async () => {
  const error = Object.assign(new Flaky('x'), { countdown: 5, headers: { a: 1 } });
  const handler = (task: TaskContext): unknown => task.retry(error);
  const outcome = await run(handler, { bind: true });
  expect(outcome).toMatchObject({ kind: 'retry', message: "Retry in 5s: Flaky('x')" });
  expect(outcome).toHaveProperty('plan.options', {});
  expect(await run(handler, { bind: true }, 3)).toMatchObject({ kind: 'failure', exception: { excType: 'Flaky' } });
});

test.each<[unknown[], string[]]>([
  [[{ max_retries: 9 }], ['"max_retries" (did you mean "maxRetries"?)']],
  [[60], ['takes one object']],
  [[new Flaky('x'), { countdown: 1 }], ['takes one object']],
  [[{ queue: 'q', other: undefined }], []],
])('retry() with %j retries, and warns of what it ignores', async (args, warnings) => {
  const { definition, context } = bench((task: TaskContext) => task.retry(...(args as [])), { bind: true });
  const warn = jest.spyOn(context.logger, 'warn');
  expect(await runTask(definition, context, [], {})).toMatchObject({ kind: 'retry' });
  expect(warn.mock.calls).toEqual(warnings.map((text) => [expect.stringContaining(text)]));
});

describe('autoretryFor', () => {
  test('retries a listed error after defaultRetryDelay, with that error as the cause', async () => {
    expect(await run(throws(new Flaky('x')), { autoretryFor: [Flaky] })).toMatchObject({
      kind: 'retry',
      cause: { excType: 'Flaky', excArgs: ['x'] },
      message: "Retry in 180s: Flaky('x')",
      plan: { retries: 1, countdownSeconds: 180, args: [], kwargs: {}, options: {} },
    });
  });

  test('matches subclasses and Python exception names', async () => {
    expect(await run(throws(new VeryFlaky('x')), { autoretryFor: [Flaky] })).toMatchObject({ kind: 'retry' });
    expect(await run(throws(new PythonError('KeyError')), { autoretryFor: ['KeyError'] })).toMatchObject({
      kind: 'retry',
    });
    expect(await run(throws('text'), { autoretryFor: [Error] })).toMatchObject({ kind: 'failure' });
  });

  test('matches the name of a base class, as dontAutoretryFor and throws do', async () => {
    const handler = throws(new VeryFlaky('x'));
    expect(await run(handler, { autoretryFor: ['Flaky'] })).toMatchObject({ kind: 'retry' });
    expect(
      await run(handler, { autoretryFor: ['Exception'], dontAutoretryFor: ['Flaky'], throws: ['Flaky'] }),
    ).toMatchObject({ kind: 'failure', isExpected: true });
  });

  test('ignores toJSON when it formats an error, including a nested error', async () => {
    class RequestError extends Error {
      toJSON(): object {
        return { message: this.message, headers: { authorization: 'secret' } };
      }
    }
    const error = new RequestError('x');
    expect(await run(throws(error), { autoretryFor: [Error] })).toMatchObject({
      message: "Retry in 180s: RequestError('x')",
      cause: { excType: 'RequestError', excArgs: ['x'] },
    });
    expect(await run(throws(new PythonError('OSError', [error])), { autoretryFor: [Error] })).toMatchObject({
      message: "Retry in 180s: OSError(RequestError('x'))",
      cause: { excArgs: ["RequestError('x')"] },
    });
  });

  test('fails the task with the original error when the retries are exhausted', async () => {
    const options = { autoretryFor: [Flaky], maxRetries: 2, throws: [Flaky] };
    expect(await run(throws(new Flaky('x')), options, 1)).toMatchObject({ kind: 'retry', plan: { retries: 2 } });
    expect(await run(throws(new Flaky('x')), options, 2)).toMatchObject({
      kind: 'failure',
      exception: { excType: 'Flaky' },
      isExpected: true,
    });
    expect(await run(throws(new Flaky('x')), { ...options, maxRetries: null }, 1e6)).toMatchObject({ kind: 'retry' });
  });

  test('also retries CircuitOpenError, unless dontAutoretryFor lists it', async () => {
    const options = { autoretryFor: [Flaky] };
    expect(await run(throws(new CircuitOpenError('x')), options)).toMatchObject({ kind: 'retry' });
    const ruledOut = { ...options, dontAutoretryFor: [CircuitOpenError] };
    expect(await run(throws(new CircuitOpenError('x')), ruledOut)).toMatchObject({ kind: 'failure' });
    expect(await run(throws(new CircuitOpenError('x')), {})).toMatchObject({ kind: 'failure' });
  });

  test('also applies to argument errors and abort reasons', async () => {
    expect(await run((x: number) => x, { autoretryFor: [TypeError] })).toMatchObject({ kind: 'retry' });
    const { definition, context, controller } = bench(
      () => {
        controller.abort(new Flaky('the reason'));
        throw new DOMException('This operation was aborted', 'AbortError');
      },
      { autoretryFor: [Flaky] },
    );
    expect(await runTask(definition, context, [], {})).toMatchObject({ kind: 'retry', cause: { excType: 'Flaky' } });
  });

  test('respects the maxRetries that the handler passed to retry()', async () => {
    const handler = (task: TaskContext) => task.retry({ exc: new Flaky('x'), maxRetries: 1 });
    const options = { bind: true, autoretryFor: [Flaky], maxRetries: 5 };
    expect(await run(handler, options, 0)).toMatchObject({ kind: 'retry' });
    expect(await run(handler, options, 1)).toMatchObject({ kind: 'failure' });
  });
});

test.each<[what: string, thrown: unknown, kind: string]>([
  ['another error', new RangeError('x'), 'failure'],
  ['an error that dontAutoretryFor lists', new VeryFlaky('x'), 'failure'],
  ['Ignore', new Ignore(), 'ignored'],
  ['Reject', new Reject('x'), 'rejected'],
])('autoretryFor does not retry %s', async (_what, thrown, kind) => {
  const autoretryFor = kind === 'failure' ? [Flaky] : [Error];
  const outcome = await run(throws(thrown), { autoretryFor, dontAutoretryFor: [VeryFlaky] });
  expect(outcome.kind).toBe(kind);
});

describe('the delay of automatic retries', () => {
  test.each([
    [{ retryBackoff: true, retryJitter: false }, 0, 1],
    [{ retryBackoff: true, retryJitter: false }, 5, 32],
    [{ retryBackoff: 3, retryJitter: false }, 2, 12],
    [{ retryBackoff: 0.5, retryJitter: false }, 3, 8],
    [{ retryBackoff: true, retryJitter: false }, 5000, 600],
    [{ retryBackoff: true, retryJitter: false, retryBackoffMax: 10.9 }, 5000, 10],
    [{ retryBackoff: false, defaultRetryDelay: 7 }, 5, 7],
    [{ retryBackoff: 0, defaultRetryDelay: 7 }, 5, 7],
  ])('with %j at retry %i is %i s', async (options, retries, seconds) => {
    const all = { autoretryFor: [Flaky], maxRetries: null, ...options };
    expect(countdownOf(await run(throws(new Flaky('x')), all, retries))).toBe(seconds);
  });

  test('with jitter is a random integer from 0 to the backoff, inclusive', () => {
    const backoff = { factor: 1, maximum: 600, jitter: true };
    expect(backoffSeconds(backoff, 2, () => 0)).toBe(0);
    expect(backoffSeconds(backoff, 2, () => 0.999_999)).toBe(4);
    const seen = new Set(Array.from({ length: 500 }, () => backoffSeconds(backoff, 2)));
    expect([...seen].toSorted()).toEqual([0, 1, 2, 3, 4]);
  });
});

test('throwIfAborted throws the abort reason only after an abort', async () => {
  const { context, controller } = bench(() => 1);
  expect(() => context.throwIfAborted()).not.toThrow();
  controller.abort(new Flaky('stop'));
  expect(() => context.throwIfAborted()).toThrow(Flaky);
});

describe('the arguments of a retry', () => {
  const parameters = ['a', 'b', 'c'].map((name) => ({ name, kind: 'positional' as const, required: false }));
  // The expected arguments were observed with Celery 5.7.0.
  test.each<[what: string, plan: Partial<Arguments>, request: Arguments, next: Arguments]>([
    ['default to those of the request', {}, { args: [1], kwargs: { b: 2 } }, { args: [1], kwargs: { b: 2 } }],
    [
      'replace old keywords with new positional arguments',
      { args: [5] },
      { args: [], kwargs: { a: 1, b: 2 } },
      { args: [5], kwargs: { b: 2 } },
    ],
    [
      'replace old positional arguments with new keywords',
      { kwargs: { b: 6 } },
      { args: [1, 2], kwargs: {} },
      { args: [1, 6], kwargs: {} },
    ],
    ['new kwargs', { kwargs: { c: 6 } }, { args: [1], kwargs: { b: 2 } }, { args: [1], kwargs: { c: 6 } }],
    ['both anew', { args: [1], kwargs: { b: 2 } }, { args: [3], kwargs: { a: 4 } }, { args: [1], kwargs: { b: 2 } }],
    [
      'keep positional arguments beyond the named parameters',
      { kwargs: { a: 0 } },
      { args: [1, 2, 3, 4], kwargs: {} },
      { args: [0, 2, 3, 4], kwargs: {} },
    ],
  ])('%s', (_, { args = null, kwargs = null }, request, next) => {
    expect(nextArguments({ args, kwargs }, request, parameters)).toEqual(next);
  });

  test.each<[what: string, plan: Partial<Arguments>, request: Arguments]>([
    [
      'replace a snake_case keyword with a new positional argument',
      { args: [2] },
      { args: [], kwargs: { version_id: 1 } },
    ],
    [
      'replace a positional argument with a new snake_case keyword',
      { kwargs: { version_id: 2 } },
      { args: [1], kwargs: {} },
    ],
  ])('%s', async (_, { args = null, kwargs = null }, request) => {
    const { definition } = bench((versionId: number, more = 0) => [versionId, more]);
    const next = nextArguments({ args, kwargs }, request, definition.parameters);
    expect(definition.bind(next.args, next.kwargs)).toEqual([2]);
  });

  test('keep a snake_case keyword that belongs to **kwargs, although a parameter has its camelCase name', () => {
    const handler = (versionId: number, rest: object) => [versionId, rest];
    const { definition } = bench(handler, { params: ['versionId', '**rest'] });
    const request = { args: [], kwargs: { versionId: 1, version_id: 9 } };
    const next = nextArguments({ args: [2], kwargs: null }, request, definition.parameters);
    expect(definition.bind(next.args, next.kwargs)).toEqual([2, { version_id: 9 }]);
  });

  describe('with a schema', () => {
    const open = z.object({ id: z.number(), itemCount: z.number() });
    const closed = open.transform((input) => input);
    test.each<[what: string, schema: z.ZodType, plan: Partial<Arguments>, request: Arguments]>([
      [
        'merge new keywords into the input object',
        open,
        { kwargs: { itemCount: 2 } },
        { args: [{ id: 1, itemCount: 9 }], kwargs: {} },
      ],
      [
        'merge new keywords if the schema hides its keys',
        closed,
        { kwargs: { itemCount: 2 } },
        { args: [{ id: 1, itemCount: 9 }], kwargs: {} },
      ],
      [
        'replace positional arguments with new keywords',
        open,
        { kwargs: { id: 1, item_count: 2 } },
        { args: [7, 9], kwargs: {} },
      ],
      [
        'replace keywords with a new input object',
        open,
        { args: [{ id: 1, itemCount: 2 }] },
        { args: [], kwargs: { id: 7, item_count: 9 } },
      ],
      ['args over keywords', open, { args: [1] }, { args: [], kwargs: { id: 7, itemCount: 2 } }],
    ])('%s', (_, args, plan, request) => {
      const { definition } = bench(() => null, { args, ...(!('shape' in args) && { params: ['id', 'itemCount'] }) });
      const next = nextArguments({ args: null, kwargs: null, ...plan }, request, definition.parameters);
      expect(definition.bind(next.args, next.kwargs)).toEqual([{ id: 1, itemCount: 2 }]);
    });
  });

  test('keep the job keywords that were hidden from the handler', () => {
    const job = { _job_metadata: { job_type: 'import' }, original_job_id: 'old', resume_from: { at: 3 } };
    const plan = { args: null, kwargs: { a: 2 } };
    expect(nextArguments(plan, { args: [], kwargs: { ...job, a: 1 } }, parameters).kwargs).toEqual({ ...job, a: 2 });
    const asking = [...parameters, { name: 'resume_from', kind: 'positional' as const, required: false }];
    const { resume_from: _, ...hidden } = job;
    expect(nextArguments(plan, { args: [], kwargs: { ...job, a: 1 } }, asking).kwargs).toEqual({ ...hidden, a: 2 });
  });
});
