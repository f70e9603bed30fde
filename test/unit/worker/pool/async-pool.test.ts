import { describe, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { SoftTimeLimitExceeded, TaskRevokedError, TimeLimitExceeded } from '../../../../src/errors.ts';
import type { TaskContext } from '../../../../src/tasks/context/context.ts';
import type { Outcome } from '../../../../src/tasks/outcome/outcome.ts';
import { AsyncPool } from '../../../../src/worker/pool/loop/async.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { recordingRuntime } from '../../tasks/runtime.ts';
import { makeRequest, type Made } from '../requests.ts';

function pool(): { pool: AsyncPool; clock: FakeClock; lines: string[]; states: readonly unknown[] } {
  const clock = new FakeClock();
  const lines: string[] = [];
  const runtime = recordingRuntime();
  const options = { name: 'async', concurrency: 1, runtime, logger: keepingLogger(lines), clock } as const;
  return { pool: new AsyncPool(options), clock, lines, states: runtime.states };
}

/** Returns a handler that waits until `go` is called. */
function held(then: (task: TaskContext) => unknown): {
  handler: (task: TaskContext) => Promise<unknown>;
  go: () => void;
} {
  let go!: () => void;
  const gate = new Promise<void>((resolve) => (go = resolve));
  return { handler: (task) => gate.then(() => then(task)), go: () => go() };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function settled(run: Promise<Outcome>): Promise<Outcome | undefined> {
  let outcome: Outcome | undefined;
  void run.then((value) => (outcome = value));
  await turn();
  return outcome;
}

test('the pool sets no timer for a task without time limits', async () => {
  const { pool: subject, clock } = pool();
  const run = subject.run(makeRequest().request);
  expect(clock.pending).toBe(0);
  expect(await run).toMatchObject({ kind: 'success', value: 1 });
});

test('a task that ends in time leaves no timer behind', async () => {
  const { pool: subject, clock, lines } = pool();
  const run = subject.run(makeRequest({ options: { timeLimit: 2, softTimeLimit: 1 } }).request);
  expect(clock.pending).toBe(2);
  expect(await run).toMatchObject({ kind: 'success' });
  expect([clock.pending, lines]).toEqual([0, []]);
});

describe('the soft time limit', () => {
  const limited = (then: (task: TaskContext) => unknown): { made: Made; go: () => void } => {
    const { handler, go } = held(then);
    return { made: makeRequest({ handler, options: { bind: true, softTimeLimit: 1.5 } }), go };
  };

  test('aborts the signal with SoftTimeLimitExceeded and logs a warning', async () => {
    const { pool: subject, clock, lines } = pool();
    const { made, go } = limited((task) => task.throwIfAborted());
    const run = subject.run(made.request);
    clock.advance(1499);
    expect(made.request.controller.signal.aborted).toBe(false);
    clock.advance(1);
    expect(made.request.controller.signal.reason).toBeInstanceOf(SoftTimeLimitExceeded);
    go();
    expect(await run).toMatchObject({
      kind: 'failure',
      exception: { excType: 'SoftTimeLimitExceeded', excModule: 'billiard.exceptions', excArgs: [] },
    });
    expect(lines).toEqual(['WARNING Soft time limit (1.5s) exceeded for t.t[id-1]']);
  });

  test('is detected by throwIfAborted in a CPU-bound handler, and is logged once', async () => {
    const { pool: subject, clock, lines } = pool();
    const { made, go } = limited((task) => {
      clock.block(1499);
      task.throwIfAborted();
      clock.block(1);
      expect(() => task.throwIfAborted()).toThrow(SoftTimeLimitExceeded);
      clock.advance(1000);
      task.throwIfAborted();
    });
    const run = subject.run(made.request);
    go();
    expect(await run).toMatchObject({ kind: 'failure', exception: { excType: 'SoftTimeLimitExceeded' } });
    expect(lines).toEqual(['WARNING Soft time limit (1.5s) exceeded for t.t[id-1]']);
  });

  test('does not keep a task that is revoked afterwards from being reported as revoked', async () => {
    const { pool: subject, clock, states } = pool();
    const refused: unknown[] = [];
    const { made, go } = limited(async (task) => {
      await task.updateState({ state: 'LATE' }).catch((error: unknown) => refused.push(error));
      throw task.retry();
    });
    const run = subject.run(made.request);
    made.request.startedAt = 1;
    clock.advance(1500);
    expect(subject.terminate(made.request)).toBe(false);
    go();
    expect(await run).toMatchObject({ kind: 'revoked', reason: 'terminated' });
    expect([refused, states]).toEqual([[expect.any(TaskRevokedError)], []]);
  });

  test('does not fail a handler that ignores it and returns', async () => {
    const { pool: subject, clock } = pool();
    const { made, go } = limited(() => 'well');
    const run = subject.run(made.request);
    clock.advance(5000);
    go();
    expect(await run).toMatchObject({ kind: 'success', value: 'well' });
  });
});

test('time limits set on a running task count from its start, and abort it if they have already passed', async () => {
  const { pool: subject, clock, lines } = pool();
  const { request } = makeRequest({ handler: () => new Promise(() => undefined) });
  request.startedAt = Date.now() / 1000 - 60;
  void subject.run(request);
  subject.setTimeLimits(request, { soft: 30, hard: 3600 });
  clock.advance(0);
  expect(request.controller.signal.reason).toBeInstanceOf(SoftTimeLimitExceeded);
  expect(lines).toEqual(['WARNING Soft time limit (30s) exceeded for t.t[id-1]']);
});

describe('the hard time limit', () => {
  test("ends the run immediately and ignores the handler's later actions", async () => {
    const { pool: subject, clock, lines, states } = pool();
    const refused: unknown[] = [];
    const { handler, go } = held(async (task) => {
      await task.updateState({ state: 'LATE' }).catch((error: unknown) => refused.push(error));
      throw task.retry();
    });
    const { request } = makeRequest({ handler, options: { bind: true, timeLimit: 3 } });
    const run = subject.run(request);
    clock.advance(3000);
    expect(await settled(run)).toEqual({ kind: 'timeout', limitSeconds: 3 });
    expect(request.controller.signal.reason).toBeInstanceOf(TimeLimitExceeded);
    clock.advance(2500);
    go();
    await turn();
    expect(refused).toEqual([expect.any(TimeLimitExceeded)]);
    expect(states).toEqual([]);
    expect(lines).toEqual([
      'WARNING Task t.t[id-1] kept running for 2.500s after its hard time limit; its outcome (retry) is ignored',
    ]);
  });

  test('does not wait for a handler that never settles', async () => {
    const { pool: subject, clock } = pool();
    const { request } = makeRequest({ handler: () => new Promise(() => undefined), options: { timeLimit: 1 } });
    const run = subject.run(request);
    clock.advance(1000);
    expect(await settled(run)).toMatchObject({ kind: 'timeout' });
    expect(clock.pending).toBe(0);
  });

  test('cancels a soft time limit that would fire later', async () => {
    const { pool: subject, clock, lines } = pool();
    const { request } = makeRequest({
      handler: () => new Promise(() => undefined),
      options: { timeLimit: 1, softTimeLimit: 2 },
    });
    void subject.run(request);
    clock.advance(10_000);
    expect(lines).toEqual([]);
  });
});

test.each([
  ['the message', { timeLimit: 7 }, { timeLimit: 8 }, { task_time_limit: 9 }, 7],
  ['the task', {}, { timeLimit: 8 }, { task_time_limit: 9 }, 8],
  ['the setting', {}, {}, { task_time_limit: 9 }, 9],
  // Celery: `time_limit or task.time_limit`.
  ['the task, where the message says 0', { timeLimit: 0 }, { timeLimit: 8 }, {}, 8],
])('a hanging task times out after the time limit of %s', async (_what, message, options, settings, seconds) => {
  const { pool: subject, clock } = pool();
  const handler = (): Promise<void> => new Promise(() => undefined);
  const run = subject.run(makeRequest({ handler, message, options, settings }).request);
  clock.advance(100_000);
  expect(await settled(run)).toEqual({ kind: 'timeout', limitSeconds: seconds });
});

test("a task's handler runs in the async context in which the pool was started, not in the caller's", async () => {
  const { pool: subject } = pool();
  const tenant = new AsyncLocalStorage<string>();
  await tenant.run('start', () => subject.start(() => undefined));
  const seen: (string | undefined)[] = [];
  const handler = (): void => {
    seen.push(tenant.getStore());
    tenant.enterWith('handler');
  };
  await tenant.run('caller', () => subject.run(makeRequest({ handler }).request));
  await subject.run(makeRequest({ handler, options: { timeLimit: 5 } }).request);
  expect([seen, tenant.getStore()]).toEqual([['start', 'start'], undefined]);
  await subject.stop();
});
