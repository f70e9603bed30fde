import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import type { Signal, SignalPayload } from '../../../src/signals/signal.ts';
import { signals } from '../../../src/signals/signals.ts';
import { currentTask, type TaskContext } from '../../../src/tasks/context/context.ts';
import { needsEndCallbacks, runEndHooks, type Ending } from '../../../src/tasks/hooks.ts';
import { Ignore } from '../../../src/tasks/outcome/predicates.ts';
import { runTask } from '../../../src/tasks/trace.ts';
import { bench, type Bench } from '../tasks/runtime.ts';

type Name = 'taskPrerun' | 'taskPostrun' | 'taskSuccess' | 'taskFailure' | 'taskRetry' | 'taskInternalError';

let calls: [name: string, ...details: unknown[]][];
let off: (() => boolean)[];

function note(name: Name, details: (payload: Record<string, unknown>) => unknown[]): void {
  // Each signal has its own payload type. This test treats them all alike.
  const signal = signals[name] as unknown as Signal<SignalPayload & Record<string, unknown>>;
  off.push(signal.connect((payload) => calls.push([name, ...details(payload)])));
}

beforeEach(() => {
  calls = [];
  off = [];
});
afterEach(() => {
  for (const disconnect of off) disconnect();
});

function listenToAll(): void {
  note('taskPrerun', ({ sender, taskId, args }) => [sender, taskId, args, currentTask().request.id]);
  note('taskSuccess', ({ result }) => [result]);
  note('taskFailure', ({ exception, traceback }) => [exception, typeof traceback]);
  note('taskRetry', ({ reason }) => [(reason as { exc: unknown }).exc]);
  note('taskInternalError', ({ exception }) => [exception]);
  note('taskPostrun', ({ state, retval, task }) => [state, retval, (task as TaskContext).name, currentTask().name]);
}

/** Mimics a worker: runs the task, then sends the signal for its outcome and the final signal. */
async function runWhole({ definition, context }: Bench, args: unknown[] = []): Promise<void> {
  const outcome = await runTask(definition, context, args, {});
  if (outcome.kind === 'success' || outcome.kind === 'failure' || outcome.kind === 'retry') {
    const ending: Ending =
      outcome.kind === 'success' ? { kind: 'success', value: outcome.value } : { kind: outcome.kind };
    if ((await runEndHooks(definition, context, ending)) !== null) {
      await runEndHooks(definition, context, { kind: 'hook-failure' });
    }
  }
  await runEndHooks(definition, context, { kind: 'over', state: outcome.kind.toUpperCase() });
}

const error = new TypeError('no');
const over = (state: string, retval: unknown): unknown[] => ['taskPostrun', state, retval, 'tasks.t', 'tasks.t'];
const start = ['taskPrerun', 'tasks.t', 'id-1', [], 'id-1'];

describe('task signals', () => {
  test.each<[what: string, handler: (task: TaskContext) => unknown, expected: unknown[]]>([
    ['a success', () => 5, [start, ['taskSuccess', 5], over('SUCCESS', 5)]],
    ['an asynchronous success', async () => 5, [start, ['taskSuccess', 5], over('SUCCESS', 5)]],
    ['a failure', () => raise(error), [start, ['taskFailure', error, 'string'], over('FAILURE', error)]],
    ['no error', () => raise('no'), [start, ['taskFailure', 'no', 'object'], over('FAILURE', 'no')]],
    [
      'a retry',
      (task) => task.retry({ exc: error, countdown: 0 }),
      [start, ['taskRetry', error], over('RETRY', expect.objectContaining({ exc: error }))],
    ],
    ['ignore', () => raise(new Ignore()), [start, over('IGNORED', expect.any(Ignore))]],
  ])('are sent in order for %s', async (_, handler, expected) => {
    listenToAll();
    await runWhole(bench(handler, { bind: true }));
    expect(calls).toEqual(expected);
  });

  test('an automatic retry sends taskRetry with its cause', async () => {
    listenToAll();
    await runWhole(bench(() => raise(error), { autoretryFor: [TypeError] }));
    expect(calls.map(([name]) => name)).toEqual(['taskPrerun', 'taskRetry', 'taskPostrun']);
    expect(calls[1]?.[1]).toBe(error);
  });

  test("interleave with the hooks in Celery's order, with taskPostrun last", async () => {
    listenToAll();
    const hook = (name: string) => () => void calls.push([name]);
    const hooks = {
      beforeStart: hook('beforeStart'),
      onSuccess: hook('onSuccess'),
      onFailure: hook('onFailure'),
      afterReturn: hook('afterReturn'),
    };
    await runWhole(bench(() => 1, hooks));
    await runWhole(bench(() => raise(error), hooks));
    expect(calls.map(([name]) => name)).toEqual([
      ...['taskPrerun', 'beforeStart', 'onSuccess', 'taskSuccess', 'afterReturn', 'taskPostrun'],
      ...['taskPrerun', 'beforeStart', 'onFailure', 'taskFailure', 'afterReturn', 'taskPostrun'],
    ]);
  });

  test('still report success if onSuccess throws', async () => {
    listenToAll();
    await runWhole(bench(() => 1, { onSuccess: () => raise(error) }));
    expect(calls.slice(1)).toEqual([['taskSuccess', 1], over('SUCCESS', 1)]);
  });

  test('an onRetry hook that throws sends taskInternalError and then taskFailure', async () => {
    listenToAll();
    const task = bench((self: TaskContext) => self.retry({ countdown: 0 }), {
      bind: true,
      onRetry: () => raise(error),
    });
    await runWhole(task);
    expect(calls.slice(1).map(([name]) => name)).toEqual(['taskInternalError', 'taskFailure', 'taskPostrun']);
  });

  test('the handler waits for an asynchronous taskPrerun receiver', async () => {
    off.push(
      signals.taskPrerun.connect(async () => {
        await new Promise((resolve) => setImmediate(resolve));
        calls.push(['prerun done']);
      }),
    );
    await runWhole(bench(() => calls.push(['handler'])));
    expect(calls).toEqual([['prerun done'], ['handler']]);
  });

  test('an error in a receiver is logged with the task id and does not affect the task', async () => {
    off.push(signals.taskPrerun.connect(() => raise(error)));
    const failing = bench(() => 5);
    expect(await runTask(failing.definition, failing.context, [], {})).toMatchObject({ kind: 'success', value: 5 });
    expect(failing.runtime.lines).toEqual([
      expect.objectContaining({
        level: 'error',
        message: 'A receiver of the signal taskPrerun failed: TypeError: no',
        task_id: 'id-1',
      }),
    ]);
  });

  test('a receiver that is connected for one task is not called for other tasks', async () => {
    off.push(signals.taskSuccess.connect(() => calls.push(['t']), { sender: { name: 'tasks.t' } }));
    off.push(signals.taskSuccess.connect(() => calls.push(['other']), { sender: 'tasks.other' }));
    await runWhole(bench(() => 5));
    expect(calls).toEqual([['t']]);
  });
});

test('a task run without signal receivers registers no completion callbacks and creates no logger', async () => {
  const silent = bench(() => 5);
  expect(needsEndCallbacks(silent.definition)).toBe(false);
  let asked = 0;
  silent.runtime.loggerWith = () => raise(new Error(`logger ${(asked += 1)}`));
  await runTask(silent.definition, silent.context, [], {});
  expect(asked).toBe(0);
  off.push(signals.taskPostrun.connect(() => undefined));
  expect(needsEndCallbacks(silent.definition)).toBe(true);
});

test('an eager task sends the same signals as a task on a worker', async () => {
  listenToAll();
  const app = new Celeriac('eager', { brokerUrl: 'redis://localhost:1', taskAlwaysEager: true });
  await app.task('tasks.t', (x: number) => x + 1).applyAsync({ args: [1], taskId: 'id-1' });
  expect(calls).toEqual([['taskPrerun', 'tasks.t', 'id-1', [1], 'id-1'], ['taskSuccess', 2], over('SUCCESS', 2)]);
});

function raise(thrown: unknown): never {
  throw thrown;
}
