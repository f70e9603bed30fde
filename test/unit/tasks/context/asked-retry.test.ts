import { describe, expect, test } from '@jest/globals';
import { defineResource, Ignore, Reject, type TaskContext } from '../../../../src/index.ts';
import { runEndHooks } from '../../../../src/tasks/hooks.ts';
import { runTask } from '../../../../src/tasks/trace.ts';
import { bench } from '../runtime.ts';

async function run(handler: (task: TaskContext) => unknown, options: object = {}) {
  const made = bench(handler, { bind: true, ...options });
  const outcome = await runTask(made.definition, made.context, [], {});
  const warnings = (): string[] => made.runtime.lines.map((line) => (line as { message: string }).message);
  return { ...made, outcome, warnings };
}

function raise(error: Error): never {
  throw error;
}

describe('after retry({ throw: false })', () => {
  test.each<[string, (task: TaskContext) => unknown, string, RegExp]>([
    ['returns', () => 1, 'retry', /^$/],
    ['throws Ignore', () => raise(new Ignore()), 'retry', /^$/],
    ['throws an error', () => raise(new Error('no')), 'retry', /^"Error: no" is ignored/],
    ['throws Reject', () => raise(new Reject()), 'retry', /^"Reject: reject requeue=false: null" is ignored/],
  ])('a run that %s', async (_name, then, kind, warning) => {
    const { outcome, warnings } = await run((task) => {
      task.retry({ countdown: 5, throw: false });
      return then(task);
    });
    expect(outcome).toMatchObject({ kind, plan: { retries: 1, countdownSeconds: 5 } });
    expect(warnings().join()).toMatch(warning);
  });

  test('resources are rolled back, and the result is not cached', async () => {
    const calls: string[] = [];
    const resource = defineResource({
      open: () => 1,
      commit: () => calls.push('commit'),
      rollback: () => calls.push('rollback'),
    });
    const { runtime } = await run(
      async (task) => {
        task.retry({ throw: false });
        await task.resource(resource);
      },
      {
        cache: { key: 'k' },
      },
    );
    expect(calls).toEqual(['rollback']);
    expect(await (await runtime.values()).get('celeriac:cache:tasks.t:k')).toBeNull();
  });

  test('a step that has called it is unfinished', async () => {
    let isFinished = false;
    const { outcome } = await run(async (task) => {
      await task.step('send', () => void task.retry({ throw: false }));
      isFinished = true;
    });
    expect([outcome.kind, isFinished]).toEqual(['retry', false]);
  });
});

describe('a further retry after retry({ throw: false })', () => {
  const DROPPED = 'a retry is dropped: a run sends only one. Collect the failed items, and retry once with all of them';

  test.each<[string, (task: TaskContext) => unknown, string[]]>([
    ['warns if its args differ', (task) => task.retry({ args: [{ to: 'bob' }], throw: false }), [DROPPED]],
    ['warns if its kwargs differ', (task) => task.retry({ kwargs: { to: 'bob' }, throw: false }), [DROPPED]],
    ['warns if it is thrown', (task) => task.retry({ args: [{ to: 'bob' }] }), [DROPPED]],
    ['warns once for a run', (task) => [1, 2, 3].map((to) => task.retry({ args: [{ to }], throw: false })), [DROPPED]],
    ['is silent if its arguments are equal', (task) => task.retry({ args: [{ to: 'ann' }], throw: false }), []],
    ['is silent if it repeats the whole call', (task) => task.retry(), []],
    ['is silent if it is a snooze', (task) => task.snooze(1), []],
    ['is silent if it is a sleep', (task) => task.sleep('nap', 60), []],
  ])('%s', async (name, then, expected) => {
    const { outcome, warnings } = await run((task) => {
      task.retry({ args: [{ to: 'ann' }], throw: false });
      return then(task);
    });
    expect([outcome.kind, warnings()]).toEqual([name.endsWith('sleep') ? 'suspended' : 'retry', expected]);
  });

  test.each([
    ['warns if only its kwargs differ', 'bob', [DROPPED]],
    ['is silent if its kwargs are equal', 'ann', []],
  ])('%s', async (_name, second, expected) => {
    const { warnings } = await run((task) => {
      for (const to of ['ann', second]) task.retry({ kwargs: { to }, throw: false });
    });
    expect(warnings()).toEqual(expected);
  });

  test('does not throw if its arguments cannot be compared', async () => {
    const toJSON = (): string => 'a row';
    const unloaded = { enumerable: true, get: () => raise(new Error('not loaded')) };
    const { outcome, warnings } = await run((task) => {
      for (const countdown of [1, 2])
        task.retry({ args: [Object.defineProperty({ toJSON }, 'customer', unloaded)], countdown, throw: false });
    });
    expect([outcome, warnings()]).toMatchObject([{ kind: 'retry', plan: { countdownSeconds: 2 } }, [DROPPED]]);
  });
});

describe.each([false, true])('with job: %s', (job) => {
  test.each<[string, (task: TaskContext) => unknown, () => unknown, number, string[]]>([
    ['retry happens', (task) => task.retry({ countdown: 1 }), () => 1, 1, []],
    ['snooze happens', (task) => task.snooze(1), () => 1, 0, []],
    [
      'retry happens in spite of a later error',
      (task) => task.retry({ countdown: 1 }),
      () => raise(new Error('wrapped')),
      1,
      ['"Error: wrapped" is ignored, because the run has asked for a retry'],
    ],
  ])('a caught %s', async (_name, ask, then, retries, expected) => {
    const { outcome, warnings } = await run((task) => (async () => ask(task))().catch(then), { job });
    expect([outcome, warnings()]).toMatchObject([{ kind: 'retry', plan: { retries, countdownSeconds: 1 } }, expected]);
  });
});

test('of a retry and a later snooze, both caught, the snooze happens', async () => {
  const { outcome } = await run((task) => {
    task.retry({ countdown: 5, throw: false });
    return Promise.allSettled([(async () => task.snooze(1))()]);
  });
  expect(outcome).toMatchObject({ kind: 'retry', plan: { retries: 0, countdownSeconds: 1 } });
});

test.each([
  [0, 'failure'],
  [1, 'retry'],
])("maxRetries: NaN means the task's own limit of %d", async (maxRetries, kind) => {
  expect((await run((task) => task.retry({ maxRetries: NaN }), { maxRetries })).outcome.kind).toBe(kind);
});

test('a retry after the run has ended warns, but an automatic one does not', async () => {
  const late = await run(() => 1);
  late.context.retry({ throw: false });
  expect(late.warnings()).toEqual([expect.stringContaining('the run has ended')]);
  const automatic = await run(() => raise(new Error('no')), { autoretryFor: [Error] });
  expect([automatic.outcome.kind, automatic.warnings()]).toEqual(['retry', []]);
});

test.each([0, 3])('with maxRetries %d, a retry in onFailure only warns', async (maxRetries) => {
  const states: string[] = [];
  const { definition, context, warnings } = await run(() => raise(new Error('no')), {
    maxRetries,
    onFailure: (task: TaskContext) => task.retry(),
    afterReturn: (_task: TaskContext, state: string) => states.push(state),
  });
  expect(await runEndHooks(definition, context, { kind: 'failure' })).toBeNull();
  expect(states).toEqual(['FAILURE']);
  expect(warnings()).toEqual([expect.stringContaining('a hook or signal receiver cannot retry')]);
});
