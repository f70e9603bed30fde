/** The job features of tasks other than item processing: caches, circuit breakers, rates, task classes and logs. */
import { expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  BaseTask,
  Celeriac,
  CheckpointableTask,
  circuitBreaker,
  DatabaseTask,
  ResumableTask,
} from '../../../../src/index.ts';
import { MemoryKeyValue } from '../../../../src/backend/key-value.ts';
import { TaskContext } from '../../../../src/app/context.ts';
import { createRequest } from '../../../../src/tasks/outcome/request.ts';
import { defineTask } from '../../../support/define-task.ts';
import { parseThrottleRate, waitForPermit } from '../../../../src/tasks/context/throttle.ts';
import { callDirectly } from '../../../../src/tasks/trace.ts';
import { runTask } from '../../../../src/testing/index.ts';
import { recordingRuntime } from '../../tasks/runtime.ts';

const app = (): Celeriac => new Celeriac('features');

test('a cached task runs its handler on a cache miss and returns the result', async () => {
  const made = app();
  let runs = 0;
  const task = made.task(
    'profile',
    { bind: true, cache: { key: 'profiling:{version}' } },
    async (self, version: string, other = 0) => {
      runs += 1;
      const store = await self.values();
      expect(await store.get(`celeriac:cache:profile:profiling:${version}`)).toBeNull();
      return { version, other };
    },
  );
  const { result } = await runTask(task, { args: ['a', 1] });
  expect(result).toEqual({ version: 'a', other: 1 });
  expect(runs).toBe(1);
});

test.each<[what: string, key: string, options: object, handler: (...args: never[]) => unknown, calls: unknown[][]]>([
  ['an object alone', '{order}', {}, (order, _more = {}) => order, [[{ id: 1 }], [{ id: 2 }]]],
  ['an object with a field of that name', '{id}', {}, (id) => id, [[{ id: 1, n: 1 }], [{ id: 1, n: 2 }]]],
  ['a rest parameter', '{ids}', {}, (...ids) => ids, [[1, 2], [1, 3], [1]]],
  ['a list', '{ids}', { params: ['a', '*ids'] }, (_a, ids) => ids, [[0, 1, 2], [0, 1, 3], [0]]],
  [
    'a schema',
    '{id}',
    { args: z.object({ id: z.number(), n: z.number() }) },
    ({ id }) => id,
    [
      [1, 0],
      [2, 0],
    ],
  ],
])('different arguments get separate cache entries: %s', async (_, key, options, handler, calls) => {
  const definition = defineTask('t', { ...options, cache: { key } }, handler);
  const runtime = recordingRuntime();
  const run = (args: readonly unknown[]): Promise<unknown> =>
    callDirectly(definition, new TaskContext(definition, createRequest({ id: 'i', task: 't' }), runtime), args);
  const first = [];
  for (const args of calls) first.push(await run(args));
  expect(new Set(first.map((result) => JSON.stringify(result))).size).toBe(calls.length);
  expect(await Promise.all(calls.map(run))).toEqual(first);
});

test('a cache whose key names no argument is refused when the task is registered', () => {
  expect(() => app().task('t', { cache: { key: 'x:{nothing}' } }, (x: number) => x)).toThrow('{nothing}');
  expect(() => app().task('t', { cache: { key: '' } }, (x: number) => x)).toThrow('the option cache');
});

test('a circuit breaker opens after consecutive failures and then rejects calls', async () => {
  let calls = 0;
  const breaker = circuitBreaker('service', { failures: 2, resetAfter: 60 });
  const fail = (): Promise<never> => {
    calls += 1;
    return Promise.reject(new Error('down'));
  };
  await expect(breaker.run(fail)).rejects.toThrow('down');
  await expect(breaker.run(fail)).rejects.toThrow('down');
  await expect(breaker.run(fail)).rejects.toMatchObject({ code: 'CELERIAC_CIRCUIT_OPEN' });
  expect(calls).toBe(2);
});

test('a task fails with CircuitOpenError while its circuit breaker is open', async () => {
  const task = app().task('t', { circuitBreaker: { failures: 1 } }, () => {
    throw new Error('down');
  });
  await runTask(task);
  const { outcome } = await runTask(task);
  expect(outcome).toMatchObject({ kind: 'failure', exception: { excType: 'CircuitOpenError' } });
});

test.each([
  ['60/m', { limit: 60, perSeconds: 60 }],
  ['10', { limit: 10, perSeconds: 1 }],
  [0.5, { limit: 1, perSeconds: 2 }],
])('parseThrottleRate converts %s to a limit and a period', (rate, turns) => {
  expect(parseThrottleRate(rate)).toEqual(turns);
});

test.each([
  [{}, [1, 1]],
  [{ burst: 60 }, [60, 60]],
  [{ burst: 6 }, [6, 6]],
])(
  'a throttle of 60/m with %j allows one call per second, in bursts of the configured size',
  async (options, asked) => {
    const calls: unknown[] = [];
    const values = new MemoryKeyValue();
    values.takeTurn = async (...args: unknown[]) => (calls.push(args.slice(1)), 0);
    await waitForPermit(values, 'x', '60/m', options, new AbortController().signal);
    expect(calls).toEqual([asked]);
  },
);

test('parseThrottleRate rejects an invalid rate', () => {
  expect(() => parseThrottleRate('often')).toThrow(TypeError);
});

test('CheckpointableTask resumes processing its items from a checkpoint', async () => {
  class Rules extends CheckpointableTask<{ id: string }> {
    readonly done: string[] = [];
    override readonly checkpointInterval = 1;
    run(_version: string, items: { id: string }[]) {
      return this.processWithCheckpoints(items);
    }
    processItem(item: { id: string }) {
      this.done.push(item.id);
    }
  }
  const rules = new Rules();
  const task = app().task('rules', rules);
  expect(task.definition.options.job).toBe(true);
  const items = ['a', 'b', 'c'].map((id) => ({ id }));
  const checkpoint = { last_index: 0, processed_ids: ['a'], total_items: 3 };
  const { result } = await runTask(task, { args: ['v1', items], checkpoint });
  expect(result).toEqual({ processed: 3, total: 3 });
  expect(rules.done).toEqual(['b', 'c']);
});

test('with pauseOnProgress, a job pauses when it reports progress', async () => {
  const loop = (options: object) =>
    app().task('loop', { bind: true, job: true, ...options }, async (self, count: number) => {
      for (let i = 1; i <= count; i += 1) {
        if (i === 3) await (await self.values()).set(`job:pause:${self.request.id}`, '1', 60);
        await self.progress(i, count, '', { row: i });
      }
      return count;
    });
  const paused = await runTask(loop({ pauseOnProgress: true, checkpointOnProgress: true }), { args: [5] });
  expect(paused.outcome).toMatchObject({ kind: 'paused', progress: { current: 3, total: 5 } });
  expect(paused.checkpoint).toMatchObject({ current: 3, total: 5, row: 3 });
  const unsaved = await runTask(loop({ pauseOnProgress: true }), { args: [5] });
  expect([unsaved.outcome.kind, unsaved.checkpoint]).toEqual(['paused', null]);
  expect((await runTask(loop({}), { args: [5] })).result).toBe(5);
});

test('ResumableTask saves its progress as a checkpoint', async () => {
  class Steps extends ResumableTask {
    async run(total: number) {
      for (let step = 1; step <= total; step += 1) await this.updateProgress(step, total, 'on it', { step });
    }
  }
  const own = await runTask(app().task('steps', new Steps()), { args: [40] });
  expect(own.checkpoint).toMatchObject({ current: 40, total: 40, step: 40 });
  expect(own.progress.at(-1)).toMatchObject({ percentage: 100, progress_percentage: 100, step: 40 });
});

test('DatabaseTask accepts keyword arguments, and commits or rolls back its session', async () => {
  const calls: string[] = [];
  class Query extends DatabaseTask<{ commit(): void; rollback(): void }> {
    openSession() {
      return { commit: () => void calls.push('commit'), rollback: () => void calls.push('rollback') };
    }
    execute(_db: unknown, version: string, fails = false) {
      if (fails) throw new Error('no');
      return version;
    }
  }
  const task = app().task('query', new Query());
  expect((await runTask(task, { kwargs: { version: 'v1' } })).result).toBe('v1');
  await runTask(task, { kwargs: { version: 'v1', fails: true } });
  expect(calls).toEqual(['commit', 'rollback']);
});

test('BaseTask writes to the task log through this.log', async () => {
  class Logs extends BaseTask {
    run() {
      this.log.warn('careful', { step: 1 });
    }
  }
  const { logs } = await runTask(app().task('logs', new Logs()));
  expect(logs).toMatchObject([{ level: 'warn', message: 'careful', fields: { step: 1 } }]);
});
