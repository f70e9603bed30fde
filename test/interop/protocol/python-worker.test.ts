/** A TypeScript client sends tasks to an unmodified Python worker. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Celeriac, DateTime, Decimal, TaskError, TaskRevokedError, TimeoutError } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startPythonWorker, type RunningWorker } from '../../support/processes.ts';
import { describeNeeding } from '../../support/python-packages.ts';

const server = useRedis();
let url: string;
let worker: RunningWorker;
let app: Celeriac;

beforeAll(async () => {
  url = server.freshDb();
  worker = await startPythonWorker({ broker: url }, { args: ['-P', 'threads', '-c', '4'] });
  app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
});
afterAll(async () => {
  expect(await worker.stop()).toBe(0);
  expect(worker.output()).not.toMatch(/CRITICAL|Unrecoverable/);
});

test('a task declared in TypeScript validates its arguments and runs on the Python worker', async () => {
  const add = app.task('tasks.add', (x: number, y: number) => x + y);
  expect(await (await add.delay(2, 2)).get({ timeout: 60 })).toBe(4);
  await expect(add.applyAsync({ args: [1] as never })).rejects.toThrow("missing 1 required positional argument: 'y'");
});

test('values survive a round trip through a Python worker', async () => {
  const values = [
    null,
    true,
    1.5,
    2n ** 70n,
    'naïve ☃ 😀',
    [1, [2]],
    { a: { b: null } },
    new Decimal('1.10'),
    Buffer.from([255, 0]),
    new DateTime('2026-01-02T03:04:05.678901+00:00'),
  ];
  for (const value of values) {
    const result = await app.sendTask('tasks.echo', { args: [value] });
    expect(await result.get({ timeout: 60 })).toEqual(value);
  }
});

test('a Python failure is thrown as a TaskError with its details and traceback, or as the registered error class', async () => {
  const result = await app.sendTask('tasks.fail', { args: ['no'] });
  const error: unknown = await result.get({ timeout: 60 }).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(TaskError);
  expect(error).toMatchObject({ excType: 'ValueError', excMessage: ['no'], excModule: 'builtins' });
  expect((error as TaskError).traceback).toContain('raise ValueError');
  class ValueError extends Error {}
  app.errorClass('builtins.ValueError', ValueError);
  await expect((await app.sendTask('tasks.fail', { args: ['no'] })).get({ timeout: 60 })).rejects.toBeInstanceOf(
    ValueError,
  );
});

for (const [compression, needed] of [['gzip'], ['brotli', 'brotli'], ['zstd', 'celery[zstd]']] as const) {
  describeNeeding(needed, `a call that is compressed with ${compression}`, () => {
    test('runs on a Python worker', async () => {
      const result = await app.sendTask<string>('tasks.echo', { args: ['x'.repeat(5000)], compression });
      expect(await result.get({ timeout: 60 })).toHaveLength(5000);
    });
  });
}

test('a Python worker delays calls with a countdown, and revokes expired ones', async () => {
  const start = Date.now();
  await (await app.sendTask('tasks.add', { args: [1, 1], countdown: 1 })).get({ timeout: 60 });
  expect(Date.now() - start).toBeGreaterThan(950);
  const expired = await app.sendTask('tasks.add', { args: [1, 1], expires: new Date(Date.now() - 1000) });
  await expect(expired.get({ timeout: 60 })).rejects.toBeInstanceOf(TaskRevokedError);
  const later = await app.sendTask('tasks.add', { args: [1, 1], countdown: 3600 });
  await expect(later.get({ timeout: 0.2 })).rejects.toBeInstanceOf(TimeoutError);
});

test('the client receives intermediate states, and forget() deletes a result', async () => {
  const gate = closedGate();
  const result = await app.sendTask('tasks.progress', { args: [gate.path] });
  const states: string[] = [];
  const onUpdate = ({ status }: { status: string }): void => {
    states.push(status);
    if (status === 'PROGRESS') gate.open();
  };
  expect(await result.get({ timeout: 60, onUpdate })).toBe('done');
  expect(states).toContain('PROGRESS');
  expect(await result.ready()).toBe(true);
  await result.forget();
  expect(await result.state()).toBe('PENDING');
});
