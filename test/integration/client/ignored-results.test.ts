/** A caller that waits for a result which is not stored learns why. */
import { expect, test } from '@jest/globals';
import type { Settings } from '../../../src/config/config.ts';
import { Celeriac, chain, chord, group, TimeoutError } from '../../../src/index.ts';
import { AsyncResult } from '../../../src/results/async-result.ts';
import type { ResultBase } from '../../../src/results/result-base.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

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

test('waiting for an ignored result without a timeout warns once per task name, and still returns a stored result', async () => {
  open();
  const results = await Promise.all(['quiet', 'quiet', 'plain', 'py.quiet'].map((task) => app.sendTask(task)));
  const values = Promise.all(results.map((result) => result.get()));
  await until('both are logged', () => lines.length >= 2);
  const backend = await app.backend();
  for (const { id } of results) await backend.store({ taskId: id, state: 'SUCCESS', result: 7 });
  expect(await values).toEqual([7, 7, 7, 7]);
  expect(lines).toEqual(
    ['quiet', 'py.quiet'].map((task) => `WARNING A wait without a timeout may never end: ${ignored(task)}`),
  );
});
