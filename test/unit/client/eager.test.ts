/** Eager mode matches the observed behavior of Celery 5.6.3. No Redis runs. */
import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  Celeriac,
  chunks,
  EagerResult,
  EncodeError,
  Ignore,
  Reject,
  Retry,
  TaskRevokedError,
  type TaskContext,
} from '../../../src/index.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const nowhere = 'redis://127.0.0.1:1/0';
const eagerApp = (settings: object = {}): Celeriac =>
  new Celeriac('eager', { brokerUrl: nowhere, taskAlwaysEager: true, ...settings });

const throws = (error: unknown) => (): never => {
  throw error;
};
const error = new TypeError('no');

describe('task.apply', () => {
  test.each<[what: string, handler: () => unknown, state: string, info: unknown]>([
    ['a value', () => 5, 'SUCCESS', 5],
    ['nothing', () => undefined, 'SUCCESS', null],
    ['a failure', throws(error), 'FAILURE', error],
    ['Ignore', throws(new Ignore()), 'IGNORED', expect.any(Ignore)],
    ['Reject', throws(new Reject('r')), 'REJECTED', expect.any(Reject)],
  ])('returns an EagerResult with the matching state for %s', async (_what, handler, state, info) => {
    const result = await eagerApp().task('t', handler).apply();
    expect(result).toBeInstanceOf(EagerResult);
    expect([await result.state(), await result.info(), await result.ready()]).toEqual([state, info, true]);
  });

  test("returns a result whose get() rethrows the task's original error", async () => {
    const result = await eagerApp().task('t', throws(error)).apply();
    await expect(result.get()).rejects.toBe(error);
    expect(await result.get({ propagate: false })).toBe(error);
    expect(await result.traceback()).toContain('TypeError: no');
    expect((await result.meta()).result).toEqual({
      exc_type: 'TypeError',
      exc_message: ['no'],
      exc_module: 'builtins',
    });
  });

  test('returns a result that becomes REVOKED when it is revoked, also as a member of a group', async () => {
    const app = eagerApp();
    const result = await app.task('t', () => 5).apply();
    const results = app.groupResult('g', [result]);
    expect([await result.successful(), await results.successful()]).toEqual([true, true]);
    await result.revoke({ terminate: true });
    expect([await result.successful(), await results.successful()]).toEqual([false, false]);
    expect(await result.meta()).toMatchObject({
      status: 'REVOKED',
      result: { exc_type: 'TaskRevokedError', exc_message: ['revoked'], exc_module: 'celery.exceptions' },
    });
    await expect(result.get()).rejects.toThrow(TaskRevokedError);
  });

  test("returns a result that has the task's name, and keeps its value after forget()", async () => {
    const result = await eagerApp()
      .task('t', () => 5)
      .apply();
    await result.forget();
    expect([result.name, await result.get()]).toEqual(['t', 5]);
  });

  test('needs no Redis for a task that sends events and is throttled, and does not delay it', async () => {
    const task = eagerApp().task('t', { bind: true }, async (context: TaskContext) => {
      await context.sendEvent('task-progress', { done: 1 });
      for (let call = 0; call < 3; call += 1) await context.throttle('api', '1/h', { maxWait: 0 });
      return 'done';
    });
    expect(await (await task.apply()).get()).toBe('done');
  });

  test('works without eager settings, and sets isEager and the task, root and parent ids on the request', async () => {
    const app = new Celeriac('lazy', { brokerUrl: nowhere });
    const child = app.task('child', { bind: true }, (task) => task.request);
    const parent = app.task('parent', { bind: true }, async (task) => [
      task.request,
      await (await child.apply()).get(),
    ]);
    const [own, childs] = (await (await parent.apply({ taskId: 'p' })).get()) as [
      TaskContext['request'],
      TaskContext['request'],
    ];
    expect(own).toMatchObject({ id: 'p', rootId: 'p', parentId: null, isEager: true, calledDirectly: false });
    expect(childs).toMatchObject({ rootId: 'p', parentId: 'p', isEager: true });
  });

  test('retries immediately with the same id and the new arguments, up to maxRetries', async () => {
    const app = eagerApp();
    const seen: unknown[] = [];
    const flaky = app.task('flaky', { bind: true }, (task: TaskContext, x: number) => {
      seen.push([task.request.id, task.request.retries, x]);
      if (task.request.retries < 2) throw task.retry({ exc: error, countdown: 3600, args: [x + 1] });
      return 'done';
    });
    expect(await (await flaky.apply({ args: [1], taskId: 'i' })).get()).toBe('done');
    expect(seen).toEqual([
      ['i', 0, 1],
      ['i', 1, 2],
      ['i', 2, 3],
    ]);
    const hopeless = app.task('hopeless', { bind: true, maxRetries: 1000 }, (task) => task.retry({ exc: error }));
    expect(await (await hopeless.apply()).info()).toBe(error);
  });

  test.each<[setting: object, options: object]>([
    [{}, { throw: true }],
    [{ taskEagerPropagates: true }, {}],
  ])('throws failures and retries before any hook runs, with settings %j and options %j', async (settings, options) => {
    const app = eagerApp(settings);
    const calls: string[] = [];
    const hooks = { onFailure: () => calls.push('onFailure'), onRetry: () => calls.push('onRetry') };
    await expect(app.task('t', hooks, throws(error)).apply(options)).rejects.toBe(error);
    const retrying = app.task('r', { ...hooks, bind: true }, (task) => task.retry({ countdown: 1 }));
    await expect(retrying.apply(options)).rejects.toBeInstanceOf(Retry);
    expect(calls).toEqual([]);
  });

  test('calls the hooks, and rejects if a hook throws', async () => {
    const app = eagerApp();
    const calls: unknown[] = [];
    const hooks = {
      beforeStart: () => calls.push('beforeStart'),
      onSuccess: (_task: TaskContext, value: unknown) => calls.push(['onSuccess', value]),
      afterReturn: (_task: TaskContext, state: string) => calls.push(['afterReturn', state]),
    };
    await app.task('t', hooks, () => 1).apply();
    expect(calls).toEqual(['beforeStart', ['onSuccess', 1], ['afterReturn', 'SUCCESS']]);
    await expect(app.task('u', { onSuccess: throws(error) }, () => 1).apply()).rejects.toBe(error);
  });
});

describe('task_always_eager', () => {
  test('runs the linked callbacks and errbacks of a task', async () => {
    const app = eagerApp();
    const seen: unknown[] = [];
    const note = app.task('note', { bind: true, params: ['value'] }, (task: TaskContext, value: unknown) => {
      seen.push([task.request.parentId, value]);
    });
    app.task('told', { params: ['request', 'exc', 'traceback'] }, ({ id }: { id: string }, exc: Error) => {
      seen.push([id, exc.message]);
    });
    const add = app.task('add', (x: number, y: number) => x + y);
    const fails = app.task('fails', throws(error));
    await add.apply({ args: [1, 1], taskId: 'a', link: [note.s()] });
    await add
      .s(2, 2)
      .set({ taskId: 'b', link: [note.s(), note.si('own')] })
      .apply();
    await fails.apply({ taskId: 'c', linkError: [note.s(), app.signature('told')] });
    await expect((await add.s(1).pipe(add.s(5)).onError(note.s()).delay(3)).get()).resolves.toBe(9);
    expect(seen).toEqual([
      ['a', 2],
      ['b', 4],
      ['b', 'own'],
      ['c', 'TypeError: no'],
      ['c', 'c'],
    ]);
  });

  test('runs the callbacks of a replaced task only once', async () => {
    const app = eagerApp();
    const seen: unknown[] = [];
    const note = app.task('note', (value: unknown) => void seen.push(value));
    const double = app.task('double', (x: number) => 2 * x);
    const replaced = app.task('replaced', { bind: true }, async (task: TaskContext, x: number) =>
      task.replace(double.s(x)),
    );
    expect(
      await (
        await replaced
          .s(4)
          .set({ link: [note.s()] })
          .apply()
      ).get(),
    ).toBe(8);
    expect(seen).toEqual([8]);
  });

  test('runs delay and applyAsync in-process, on serialized copies of the arguments', async () => {
    const app = eagerApp();
    const given = { when: new Date(0), list: [1, 2] };
    const look = app.task('look', (value: unknown) => value !== given && value);
    expect(await (await look.delay(given)).get()).toEqual({ when: expect.anything(), list: [1, 2] });
    await expect(look.delay(() => 1)).rejects.toThrow(EncodeError);
    const add = app.task('add', (x: number, y: number) => x + y);
    expect(await (await add.applyAsync({ args: [1], kwargs: { y: 2 }, countdown: 3600 })).get()).toBe(3);
    await expect(add.applyAsync({ args: [1] })).rejects.toThrow("add() missing 1 required positional argument: 'y'");
  });

  test('passes the input object of a schema task as keyword arguments', async () => {
    const app = eagerApp();
    const options = { bind: true, args: z.object({ x: z.number(), y: z.number().default(5) }) } as const;
    const task = app.task('schema', options, (self, { x, y }) => [self.request.args, self.request.kwargs, x + y]);
    expect(await (await task.delay({ x: 1 })).get()).toEqual([[], { x: 1 }, 6]);
  });

  test('has no effect on sendTask, which logs a warning', async () => {
    const app = eagerApp({ brokerTransportOptions: { socket_connect_timeout: 0.1 } });
    const lines: string[] = [];
    app.configure({ logger: keepingLogger(lines) });
    const sending = app.sendTask('t', { serializer: 'none such' });
    await expect(sending).rejects.toThrow();
    expect(lines).toContain('WARNING task_always_eager has no effect on sendTask: t goes to a worker');
    await app.close();
  });

  test('keeps checkpoints and states in memory', async () => {
    const app = eagerApp();
    const task = app.task('t', { bind: true }, async (self) => {
      if (self.request.retries === 0) {
        await self.progress(1, 2);
        await self.checkpoint.save({ at: 1 });
        throw self.retry({ countdown: 0 });
      }
      return self.checkpoint.load();
    });
    expect(await (await task.delay()).get()).toEqual({ at: 1 });
  });
});

test('apply() runs chunks in this process, and returns one list of results for each chunk', async () => {
  const add = new Celeriac('lazy', { brokerUrl: nowhere }).task('add', (x: number, y: number) => x + y);
  const pairs = [1, 2, 3].map((x): [number, number] => [x, 10]);
  expect(await (await chunks(add.s(), pairs, 2).apply()).get()).toEqual([[11, 12], [13]]);
});

test("an eager job writes its log to the app's logger, without a warning that Redis is missing", async () => {
  const [app, lines] = [eagerApp(), [] as string[]];
  app.configure({ logger: keepingLogger(lines) });
  const report = app.task('report', { bind: true, job: true }, async (task) => {
    task.log.info('building');
    return task.step('count', () => 3);
  });
  expect(await (await report.apply()).get()).toBe(3);
  expect(lines.filter((line) => !line.startsWith('DEBUG'))).toEqual(['INFO building']);
});
