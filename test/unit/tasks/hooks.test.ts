import { describe, expect, test } from '@jest/globals';
import { currentTask, type TaskContext } from '../../../src/tasks/context/context.ts';
import { runEndHooks, type Ending } from '../../../src/tasks/hooks.ts';
import { Ignore, Reject } from '../../../src/tasks/outcome/predicates.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { bench } from './runtime.ts';

/** Returns a task whose hooks record their calls. The hooks named in `bad` then throw. */
function hooked(handler: (...args: never[]) => unknown, bad: readonly string[] = [], options: object = {}) {
  const calls: unknown[] = [];
  const note = (name: string, isAsync = false) => {
    const call = (task: TaskContext, ...rest: unknown[]): unknown => {
      calls.push([name, ...rest]);
      expect(currentTask()).toBe(task);
      if (bad.includes(name)) throw new RangeError(`bad ${name}`);
      return undefined;
    };
    return isAsync ? async (task: TaskContext, ...rest: unknown[]) => call(task, ...rest) : call;
  };
  const hooks = {
    beforeStart: note('beforeStart', true),
    onSuccess: note('onSuccess'),
    onFailure: note('onFailure', true),
    onRetry: note('onRetry'),
    afterReturn: note('afterReturn'),
  };
  return { calls, ...bench(handler, { ...hooks, ...options }) };
}

type Hooked = ReturnType<typeof hooked>;

/** Mimics a worker without storing results: runs the task and its hooks, and calls `onFailure` if a hook throws. */
async function runWhole({
  definition,
  context,
}: Hooked): Promise<{ kind: string; failed: (string | null | undefined)[] }> {
  const outcome = await runTask(definition, context, [], {});
  const failed: (string | null | undefined)[] = [];
  if (outcome.kind === 'success' || outcome.kind === 'failure' || outcome.kind === 'retry') {
    const ending: Ending =
      outcome.kind === 'success' ? { kind: 'success', value: outcome.value } : { kind: outcome.kind };
    const failure = await runEndHooks(definition, context, ending);
    if (failure !== null) {
      failed.push(failure.hook);
      failed.push((await runEndHooks(definition, context, { kind: 'hook-failure' }))?.hook);
    }
  }
  return { kind: outcome.kind, failed };
}

const error = new TypeError('no');
const fails = (): never => {
  throw error;
};

describe('task hooks', () => {
  test.each<[what: string, handler: (task: TaskContext) => unknown, calls: unknown[]]>([
    ['a success', () => 1, [['beforeStart'], ['onSuccess', 1], ['afterReturn', 'SUCCESS', 1]]],
    ['a failure', fails, [['beforeStart'], ['onFailure', error], ['afterReturn', 'FAILURE', error]]],
    ['a retry', (task) => task.retry({ exc: error, countdown: 0 }), [['beforeStart'], ['onRetry', error]]],
    [
      'a retry without a cause',
      (task) => task.retry({ countdown: 0 }),
      [['beforeStart'], ['onRetry', expect.objectContaining({ code: 'CELERIAC_RETRY' })]],
    ],
    [
      'Ignore',
      () => {
        throw new Ignore();
      },
      [['beforeStart']],
    ],
    [
      'Reject',
      () => {
        throw new Reject('r');
      },
      [['beforeStart']],
    ],
  ])('get the same order and arguments as in Celery 5.7.0 after %s', async (_what, handler, calls) => {
    const task = hooked(handler, [], { bind: true });
    expect((await runWhole(task)).failed).toEqual([]);
    expect(task.calls).toEqual(calls);
  });

  test.each<[bad: string[], handler: () => unknown, calls: string[], failed: (string | undefined)[]]>([
    [['beforeStart'], () => 1, ['beforeStart', 'onFailure', 'afterReturn'], []],
    // The outcome is stored already.
    [['onSuccess'], () => 1, ['beforeStart', 'onSuccess', 'afterReturn'], []],
    [['afterReturn'], () => 1, ['beforeStart', 'onSuccess', 'afterReturn'], []],
    [['onFailure'], fails, ['beforeStart', 'onFailure', 'onFailure'], ['onFailure', 'onFailure']],
    [['afterReturn'], fails, ['beforeStart', 'onFailure', 'afterReturn'], []],
  ])('run in the expected order when %j throws', async (bad, handler, calls, failed) => {
    const task = hooked(handler, bad);
    expect((await runWhole(task)).failed).toEqual(failed);
    expect(task.calls.map((call) => (call as string[])[0])).toEqual(calls);
  });

  test('beforeStart runs before the arguments are bound, and can end the run by throwing Ignore', async () => {
    const badArguments = hooked((x: number) => x);
    expect(await runTask(badArguments.definition, badArguments.context, [], {})).toMatchObject({
      kind: 'failure',
      exception: { excType: 'TypeError' },
    });
    expect(badArguments.calls).toEqual([['beforeStart']]);
    const ignoring = hooked(fails, [], {
      beforeStart: () => {
        throw new Ignore();
      },
    });
    expect(await runWhole(ignoring)).toEqual({ kind: 'ignored', failed: [] });
  });

  test('a hook failure is returned as cloneable data', async () => {
    const { definition, context } = hooked(fails, ['onFailure'], { throws: [RangeError] });
    await runTask(definition, context, [], {});
    const failure = await runEndHooks(definition, context, { kind: 'failure' });
    expect(structuredClone(failure)).toEqual({
      hook: 'onFailure',
      exception: { excType: 'RangeError', excModule: 'celeriac.errors', excArgs: ['bad onFailure'] },
      traceback: expect.stringContaining('bad onFailure'),
      isExpected: true,
    });
  });

  test('hasEndHooks returns false for a task with no hooks, or with only beforeStart', () => {
    const { definition } = bench(() => 1);
    expect(definition.hasEndHooks).toBe(false);
    expect(definition.hooks.beforeStart).toBeUndefined();
    expect(bench(() => 1, { beforeStart: () => 0 }).definition.hasEndHooks).toBe(false);
  });
});
