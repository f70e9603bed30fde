/** A caller learns why its wait would not end: the result is not stored, or the wait keeps the slot that the call needs. */
import { describe, expect, test } from '@jest/globals';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, chain, chord, group, TimeoutError } from '../../../src/index.ts';
import { AsyncResult } from '../../../src/results/async-result.ts';
import type { ResultBase } from '../../../src/results/result-base.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let app: Celeriac;
let lines: string[];

function open(settings: Settings = {}): void {
  const url = server.freshDb();
  const celeriacPythonTasks = { 'py.quiet': { ignore_result: true }, 'py.stored': { ignore_result: false } };
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, celeriacPythonTasks, ...settings }));
  app.configure({ logger: keepingLogger((lines = [])) });
  app.task('quiet', { ignoreResult: true }, () => 1);
  app.task('plain', () => 1);
}

const s = (name: string) => app.signature(name);

/** Returns what the timeout's message says after its first clause. */
async function reasonOf(sending: Promise<ResultBase>, timeout = 0.01): Promise<string> {
  const error = await (await sending).get({ timeout }).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(TimeoutError);
  return (error as Error).message.replace(/^task \S+ was not ready after \S+ s(?:: )?/u, '');
}

const ignored = (task: string): string =>
  `the result of ${task} is ignored, so it is not stored. To get it, set ignoreResult: false on the call, or in a chain on that step`;

test('a timeout error says that the result is ignored, if the call, the task or its Python decorator ignores it', async () => {
  open();
  expect(await reasonOf(app.sendTask('other', { ignoreResult: true }))).toBe(ignored('other'));
  expect(await reasonOf(app.remote('other', { ignoreResult: true }).delay())).toBe(ignored('other'));
  for (const task of ['quiet', 'py.quiet']) {
    const calls = [s(task), chain(s('plain'), s(task)), group([s(task)]), chord([s('plain'), s('plain')], s(task))];
    for (const call of calls) expect(await reasonOf(call.applyAsync())).toBe(ignored(task));
    expect(await reasonOf(app.remote(task).delay())).toBe(ignored(task));
  }
});

test('a timeout error does not mention ignoreResult if the result is stored', async () => {
  open();
  expect(await reasonOf(app.sendTask('other'))).toBe('');
  expect(await reasonOf(s('plain').applyAsync())).toBe('');
  expect(await reasonOf(s('quiet').applyAsync({ ignoreResult: false }))).toBe('');
  expect(await reasonOf(app.sendTask('py.quiet', { ignoreResult: false }))).toBe('');
  expect(await reasonOf(chain(s('quiet'), s('plain')).applyAsync())).toBe('');
  expect(await reasonOf(group([s('quiet')]).applyAsync({ ignoreResult: false }))).toBe('');
  expect(await reasonOf(chain(s('plain'), s('quiet').set({ ignoreResult: false })).applyAsync())).toBe('');
});

test('with task_ignore_result, a timeout error says "probably not stored" for a task that this app does not define', async () => {
  open({ taskIgnoreResult: true });
  expect(await reasonOf(s('plain').applyAsync())).toBe(ignored('plain'));
  expect(await reasonOf(app.remote('other').delay())).toMatch(
    /^task_ignore_result is set, so the result of other is probably not stored\. .*ignoreResult: false on the call/u,
  );
  expect(await reasonOf(app.remote('py.stored').delay())).toBe('');
});

test('a timeout error for an ignored result also says why the task has not started', async () => {
  open();
  const ports = { ...app.canvas.results, whyPending: () => Promise.resolve('it waits') };
  const result = new AsyncResult('id', ports, null, { task: 'quiet', ignoreResult: undefined });
  expect(await reasonOf(Promise.resolve(result), 1.6)).toBe(`it waits. Also, ${ignored('quiet')}`);
});

const canvases = (task: string) => [
  s(task),
  chain(s('plain'), s(task)),
  group([s('plain'), s(task)]),
  chain(s('plain'), group([s('plain'), s(task)])),
  chord([s('plain'), s('plain')], s(task)),
];

test('a wait for an ignored result throws, unless it has a timeout or signal', async () => {
  open();
  for (const task of ['quiet', 'py.quiet'])
    for (const call of canvases(task))
      await expect((await call.applyAsync()).get()).rejects.toThrow(`get() would never end: ${ignored(task)}`);
  await expect((await group([s('quiet')]).applyAsync()).iterate().next()).rejects.toThrow('would never end');
  const result = await app.sendTask('quiet');
  const value = result.get({ signal: new AbortController().signal });
  await (await app.backend()).store({ taskId: result.id, state: 'SUCCESS', result: 7 });
  expect(await value).toBe(7);
});

test('a wait for a result that is only probably ignored warns once per task name, and returns a stored result', async () => {
  open({ taskIgnoreResult: true });
  const results = await Promise.all(['other', 'other', 'py.stored'].map((task) => app.sendTask(task)));
  const values = Promise.all(results.map((result) => result.get()));
  const backend = await app.backend();
  for (const { id } of results) await backend.store({ taskId: id, state: 'SUCCESS', result: 7 });
  expect(await values).toEqual([7, 7, 7]);
  expect(lines).toEqual([expect.stringMatching(/^WARNING A wait without a timeout may never end: .* other /u)]);
});

describe('inside a task', () => {
  const run = async (handler: () => Promise<unknown>): Promise<unknown> => {
    const task = app.task('parent', { autoretryFor: [Error] }, handler);
    await testWorker(app, { concurrency: 3 }).start();
    return (await task.delay()).get();
  };

  test('a wait for any call that the task has sent throws, also in a direct call, and is not retried', async () => {
    open();
    const inner = app.task('inner', async () => (await s('plain').applyAsync()).get());
    const errors: unknown[] = [];
    const outcome = run(async () => {
      for (const call of canvases('plain')) errors.push(await (await call.applyAsync()).get().catch(String));
      return inner.run();
    });
    await expect(outcome).rejects.toThrow(/task "parent" would keep its slot .* Use task\.call/u);
    expect(errors).toEqual(canvases('plain').map(() => expect.stringContaining('Use task.call')));
  });

  test('a call that the task has seen finished gives its result without a timeout', async () => {
    open();
    const values = await run(async () => {
      const [polled, awaited] = [await group([s('plain')]).applyAsync(), await s('plain').applyAsync()];
      const chained = await chain(s('plain'), s('plain').set({ immutable: true })).applyAsync();
      await until('the group', () => polled.ready());
      await Promise.all([awaited.get({ timeout: 60 }), chained.get({ timeout: 60 })]);
      return Promise.all(
        [polled, polled.results[0], awaited, chained, chained.parent].map(async (result) => result?.get()),
      );
    });
    expect(values).toEqual([[1], 1, 1, 1, 1]);
  });

  test('a chain that the task has seen fail gives that failure without a timeout', async () => {
    open();
    const failing = app.task('failing', () => Promise.reject(new Error('refused')));
    const errors = await run(async () => {
      const results = [
        await chain(failing.si(), s('plain')).applyAsync(),
        await chain(failing.si(), group([s('plain'), s('plain')])).applyAsync(),
      ];
      await Promise.allSettled(results.map((result) => result.get({ timeout: 60 })));
      return Promise.all(results.map((result) => result.get().catch(String)));
    });
    expect(errors).toEqual([expect.stringContaining('refused'), expect.stringContaining('refused')]);
  });

  test('a wait is allowed with a timeout or signal, for the call of another sender, and after the run', async () => {
    open();
    const other = await s('plain').applyAsync();
    const ended = Promise.withResolvers<undefined>();
    let late: Promise<unknown> | undefined;
    const values = await run(async () => {
      const own = await group([s('plain')]).applyAsync();
      late = ended.promise.then(() => own.get());
      return [
        await own.get({ timeout: 60 }),
        await own.get({ signal: new AbortController().signal }),
        await other.get(),
      ];
    });
    ended.resolve(undefined);
    expect([values, await late]).toEqual([[[1], [1], 1], [1]]);
  });
});
