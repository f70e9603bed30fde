/** Task hooks run in the same order, and see the same states, on a Python worker and on a celeriac worker. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, TaskError, type AsyncResult } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const app = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'hooks.mjs');

const server = useRedis();

interface Scenario {
  readonly task: string;
  readonly how: string;
  readonly hooks: number;
}

// `hooks` is the number of hook calls in Celery 5.7.0.
const scenarios: readonly Scenario[] = [
  { task: 'hooks.none', how: 'ok', hooks: 3 },
  { task: 'hooks.none', how: 'fail', hooks: 3 },
  { task: 'hooks.none', how: 'retry', hooks: 5 },
  { task: 'hooks.none', how: 'ignore', hooks: 1 },
  { task: 'hooks.none', how: 'reject', hooks: 1 },
  { task: 'hooks.none', how: 'no data', hooks: 3 },
  { task: 'hooks.beforeStart', how: 'ok', hooks: 3 },
  { task: 'hooks.onSuccess', how: 'ok', hooks: 3 },
  { task: 'hooks.onFailure', how: 'fail', hooks: 3 },
  { task: 'hooks.onRetry', how: 'retry', hooks: 6 },
  { task: 'hooks.afterReturn', how: 'ok', hooks: 3 },
  { task: 'hooks.afterReturn', how: 'fail', hooks: 3 },
  { task: 'hooks.onSuccess_onFailure', how: 'ok', hooks: 3 },
];

/** Runs each scenario on the worker that `start` creates, and returns the hooks' output and the task's outcome. */
async function observe(start: (url: string) => Promise<RunningWorker>): Promise<Record<string, unknown>> {
  const url = server.freshDb();
  const folder = tempFolder();
  const file = join(folder, 'lines');
  process.env['HOOKS_FILE'] = file;
  autoClose(await start(url));
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const seen: Record<string, unknown> = {};
  const results: { name: string; result: AsyncResult; lines: unknown[] }[] = [];
  const lines = (): unknown[] =>
    existsSync(file)
      ? readFileSync(file, 'utf8')
          // Drop the last line, which may be incomplete.
          .split('\n')
          .slice(0, -1)
          .map((line) => JSON.parse(line) as unknown)
      : [];
  for (const { task, how, hooks } of scenarios) {
    rmSync(file, { force: true });
    const result = await client.sendTask(task, { args: [how] });
    await until(`${hooks} hooks of ${task} ${how}; saw ${JSON.stringify(lines())}`, () => lines().length >= hooks);
    results.push({ name: `${task} ${how}`, result, lines: lines() });
  }
  // Once this task finishes, all earlier hooks have run and all states are stored.
  await client.sendTask('tasks.echo', { args: [1] }).then((result) => result.get({ timeout: 60 }));
  for (const { name, result, lines: before } of results) {
    const end = await result.info();
    seen[name] = [...before, await result.state(), end instanceof TaskError ? end.excType : end];
  }
  return seen;
}

test('hooks run in the same order and see the same states as in Celery, even if a hook throws', async () => {
  const ours = await observe((url) => startWorker({ broker: url }, { app, args: ['-P', 'solo'] }));
  // Celery's solo pool crashes if on_failure throws twice.
  const args = ['-P', 'prefork', '-c', '1', '-I', 'hooks_app'];
  const theirs = await observe((url) => startPythonWorker({ broker: url }, { args }));
  expect(ours).toEqual(theirs);
  // Guard against a false pass in which neither worker calls any hook.
  expect(ours['hooks.none ok']).toEqual([
    ['beforeStart', 'PENDING'],
    ['onSuccess', 1, 'SUCCESS'],
    ['afterReturn', 'SUCCESS', 1, 'SUCCESS'],
    'SUCCESS',
    1,
  ]);
});

describe('an error class that is mapped to a Python exception', () => {
  test('a JavaScript error is raised in Python as the mapped class, with its arguments', async () => {
    const url = server.freshDb();
    process.env['HOOKS_FILE'] = '';
    const worker = await startWorker({ broker: url }, { app });
    const program = `
from interop_errors import NotFound
try:
    app.send_task('hooks.missing', args=['user', 5]).get(timeout=60)
except NotFound as exc:
    print(json.dumps([exc.kind, exc.key]))`;
    expect(await python({ broker: url }, program)).toEqual(['user', 5]);
    expect(await worker.stop()).toBe(0);
  });

  test('a Python exception is thrown in JavaScript as the mapped class', async () => {
    class NotFound extends Error {
      readonly kind: string;
      readonly key: number;
      constructor(kind: string, key: number) {
        super(`no ${kind} ${key}`);
        this.kind = kind;
        this.key = key;
      }
    }
    const url = server.freshDb();
    autoClose(await startPythonWorker({ broker: url }, { args: ['-P', 'solo', '-I', 'hooks_app'] }));
    const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    client.errorClass('interop_errors.NotFound', NotFound);
    const error = await client
      .sendTask('hooks.missing', { args: ['user', 5] })
      .then((result) => result.get({ timeout: 60 }))
      .catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(NotFound);
    expect(error).toBeInstanceOf(TaskError);
    expect(error).toMatchObject({ kind: 'user', key: 5, excModule: 'interop_errors' });
  });
});
