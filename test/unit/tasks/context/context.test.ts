import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { IllegalStateError, MaxRetriesExceededError } from '../../../../src/errors.ts';
import {
  currentTask,
  findCurrentTask,
  runAsCurrent,
  type RetryOptions,
} from '../../../../src/tasks/context/context.ts';
import { Retry } from '../../../../src/tasks/outcome/predicates.ts';
import { type TaskRequest } from '../../../../src/tasks/outcome/request.ts';
import { bench } from '../runtime.ts';

const context = (request: Partial<TaskRequest> = {}, options: object = {}) => bench(() => 0, options, request).context;

/** Returns the error that `retry()` throws. */
const thrownBy = (options: RetryOptions, request?: Partial<TaskRequest>, taskOptions?: object): unknown => {
  const task = context(request, taskOptions);
  try {
    return { returned: task.retry(options) };
  } catch (error) {
    return error;
  }
};

describe('task.retry()', () => {
  test('throws Retry itself, so the handler may omit the throw keyword', () => {
    expect(thrownBy({})).toBeInstanceOf(Retry);
  });

  test('returns Retry instead of throwing it if throw is false', () => {
    expect(context().retry({ throw: false })).toBeInstanceOf(Retry);
  });

  test('schedules the next attempt after the default delay of the task', () => {
    expect(context({ retries: 1 }, { defaultRetryDelay: 7 }).retry({ throw: false }).plan).toEqual({
      retries: 2,
      countdownSeconds: 7,
      eta: null,
      args: null,
      kwargs: null,
      options: {},
    });
  });

  test('accepts new arguments and send options for the next attempt', () => {
    const { plan } = context().retry({
      throw: false,
      countdown: 0,
      args: [1],
      kwargs: { a: 2 },
      queue: 'slow',
      priority: 9,
    });
    expect(plan).toEqual({
      retries: 1,
      countdownSeconds: 0,
      eta: null,
      args: [1],
      kwargs: { a: 2 },
      options: { queue: 'slow', priority: 9 },
    });
  });

  test('prefers eta to countdown', () => {
    const { plan, message } = context().retry({ throw: false, eta: new Date(0), countdown: 5 });
    expect(plan).toMatchObject({ countdownSeconds: null, eta: '1970-01-01T00:00:00.000Z' });
    expect(message).toBe('Retry at 1970-01-01T00:00:00.000Z');
    expect(context().retry({ throw: false, eta: '2030-01-01T00:00:00' }).plan.eta).toBe('2030-01-01T00:00:00');
  });

  // Printed by Celery 5.6.3: str(Retry(exc=..., when=5)).
  test.each<[exc: unknown, text: string]>([
    [undefined, 'Retry in 5s'],
    [new TypeError('x'), "Retry in 5s: TypeError('x')"],
    ['why', "Retry in 5s: 'why'"],
  ])('puts the delay and the cause %p in its message', (exc, text) => {
    expect(context().retry({ throw: false, countdown: 5, exc }).message).toBe(text);
  });

  test('throws the given error when the retries are exhausted', () => {
    const exc = new Error('down');
    expect(thrownBy({ exc }, { retries: 2 })).toBeInstanceOf(Retry);
    expect(thrownBy({ exc }, { retries: 3 })).toBe(exc);
  });

  test("throws MaxRetriesExceededError with Celery's message if no error was given", () => {
    const request = { retries: 3, args: [1, 'a', null, true, 1.5, [1], { a: "it's\n" }], kwargs: { k: [1, 2] } };
    const error = thrownBy({}, request);
    expect(error).toBeInstanceOf(MaxRetriesExceededError);
    expect((error as Error).message).toBe(
      `Can't retry tasks.t[id-1] args:(1, 'a', None, True, 1.5, [1], {'a': "it's\\n"}) kwargs:{'k': [1, 2]}`,
    );
    expect(thrownBy({ args: [], kwargs: {} }, request)).toMatchObject({
      message: "Can't retry tasks.t[id-1] args:() kwargs:{}",
    });
  });

  test.each<[call: number | null | undefined, task: number | null, retries: number, left: boolean]>([
    [undefined, null, 1000, true],
    [null, 1, 1, false],
    [0, 5, 0, false],
    [5, 1, 4, true],
    [undefined, 0, 0, false],
  ])(
    'with maxRetries %p in the call and %p on the task, after %p retries, allows another: %p',
    (call, task, retries, left) => {
      const options = call === undefined ? {} : { maxRetries: call };
      expect(thrownBy(options, { retries }, { maxRetries: task })).toBeInstanceOf(
        left ? Retry : MaxRetriesExceededError,
      );
    },
  );

  test('throws the error at once when the handler was called directly', () => {
    const exc = new Error('down');
    expect(thrownBy({ exc, throw: false }, { calledDirectly: true, retries: 9 })).toBe(exc);
    expect(thrownBy({ throw: false }, { calledDirectly: true, retries: 9 })).toBeInstanceOf(Retry);
  });

  test.each<RetryOptions>([
    { countdown: Number.NaN },
    { countdown: '5' as never },
    { eta: new Date(Number.NaN) },
    { eta: 5 as never },
    { eta: '' },
  ])('refuses %p', (options) => {
    expect(thrownBy(options)).toBeInstanceOf(TypeError);
  });
});

/** The progress fields, under the names that monitors and progress bars read. */
const told = (percentage: number, message: string): object => ({
  percentage,
  progress_percentage: percentage,
  message,
  percent: percentage,
  description: message,
});

describe('a running task', () => {
  test('stores custom states with updateState', async () => {
    const { context: task, runtime } = bench(() => 0);
    await task.updateState({ state: 'HALF', meta: { done: 1 } });
    await task.updateState({ state: 'HALF', taskId: 'other' });
    expect(runtime.states).toEqual([
      ['id-1', 'id-1', 'HALF', { done: 1 }],
      ['id-1', 'other', 'HALF', null],
    ]);
    await expect(task.updateState({ state: '' })).rejects.toThrow(TypeError);
  });

  test('reports progress as a whole percentage under every field alias, with any extra fields', async () => {
    const { context: task, runtime } = bench(() => 0);
    await task.progress(2, 3, 'two thirds', { phase: 'copy', current: 'never' });
    await task.progress(0, 0);
    expect(runtime.states).toEqual([
      ['id-1', 'id-1', 'PROGRESS', { phase: 'copy', current: 2, total: 3, ...told(66, 'two thirds') }],
      ['id-1', 'id-1', 'PROGRESS', { current: 0, total: 0, ...told(0, '') }],
    ]);
  });

  test.each([[[42]], [[{ done: 3 }]], [[42, 'copying']]])('refuses progress without a total: %j', async (args) => {
    const { context: task, runtime } = bench(() => 0);
    await expect(task.progress(...(args as [number, number]))).rejects.toThrow('progress() needs a total');
    expect(runtime.states).toEqual([]);
  });

  test('sends events under its own id', async () => {
    const { context: task, runtime } = bench(() => 0);
    await task.sendEvent('task-imported', { rows: 5 });
    expect(runtime.events).toEqual([['task-imported', { uuid: 'id-1', rows: 5 }]]);
  });

  test('logs with its id, name and correlation id', () => {
    const { context: task, runtime } = bench(() => 0, {}, { correlationId: 'c-1' });
    task.logger.info('working', { row: 5 });
    expect(runtime.lines).toEqual([
      { level: 'info', message: 'working', task_id: 'id-1', task_name: 'tasks.t', correlation_id: 'c-1', row: 5 },
    ]);
    expect(task.logger).toBe(task.logger);
  });

  test("exposes its controller's abort signal, its app and its name", () => {
    const { context: task, controller } = bench(() => 0);
    expect(task.signal.aborted).toBe(false);
    const reason = new Error('soft limit');
    controller.abort(reason);
    expect(task.signal.reason).toBe(reason);
    expect(task.app).toBe('the app');
    expect(task.name).toBe('tasks.t');
  });
});

describe('currentTask', () => {
  test("returns each concurrent task's own context, across awaits", async () => {
    const tasks = [context({ id: 'a' }), context({ id: 'b' })];
    const seen = await Promise.all(
      tasks.map(async (task) =>
        runAsCurrent(task, async () => {
          await setImmediate();
          return currentTask();
        }),
      ),
    );
    expect(seen[0]).toBe(tasks[0]);
    expect(seen[1]).toBe(tasks[1]);
  });

  test('throws outside of a task', () => {
    expect(findCurrentTask()).toBeUndefined();
    expect(() => currentTask()).toThrow(IllegalStateError);
  });
});
