/** The pool with fake children: how runs are assigned, and how they end if their child exits at a bad moment. */
import { expect, test } from '@jest/globals';
import { TaskRevokedError } from '../../../../../src/errors.ts';
import type { Outcome } from '../../../../../src/tasks/outcome/outcome.ts';
import { ChildPool, type ChildPoolOptions } from '../../../../../src/worker/pool/parent/child-pool.ts';
import { FRAME } from '../../../../../src/worker/pool/wire/frames.ts';
import type { Request } from '../../../../../src/worker/request/request.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { recordingRuntime } from '../../../tasks/runtime.ts';
import { makeRequest } from '../../requests.ts';
import { fakeLaunch, ready, type FakeChild } from '../fake-child.ts';

interface Rig {
  readonly pool: ChildPool;
  readonly made: readonly FakeChild[];
  readonly clock: FakeClock;
  /** Takes a slot and runs a task, as the dispatcher does. */
  readonly run: (options?: object) => { readonly request: Request; readonly ended: Promise<Outcome> };
}

async function started(given: Partial<ChildPoolOptions> = {}): Promise<Rig> {
  const made: FakeChild[] = [];
  const clock = new FakeClock();
  const pool = new ChildPool({
    name: 'prefork',
    launch: fakeLaunch(made),
    size: 1,
    slots: 1,
    spares: 1,
    source: { spec: null, cwd: '/' },
    nodename: 'node@h',
    maxTasksPerChild: null,
    maxMemoryKibibytes: null,
    aliveTimeoutSeconds: 4,
    defaultLimits: { hard: null, soft: null },
    redirect: null,
    runtime: recordingRuntime(),
    logger: keepingLogger(),
    clock,
    ...given,
  });
  const starting = pool.start(() => undefined);
  ready(made[0]);
  await starting;
  ready(made[1]);
  const run = (options: object = {}): ReturnType<Rig['run']> => {
    const { request } = makeRequest({ options });
    pool.assign(request);
    return { request, ended: pool.run(request) };
  };
  return { pool, made, clock, run };
}

const SIGKILL = { exitCode: null, signal: 'SIGKILL' } as const;

test("the pool's capacity does not grow when a replacement child is ready early", async () => {
  const { pool, made, run } = await started({ maxTasksPerChild: 1 });
  const { request, ended } = run();
  ready(made[2]);
  expect([made[0]?.runs.length, pool.capacity]).toEqual([1, 1]);
  made[0]?.returns(made[0].runs[0]);
  await ended;
  pool.release(request);
  expect(pool.capacity).toBe(1);
  void run();
  expect(made[1]?.runs).toHaveLength(1);
});

test('a child that is being killed gets no new task, even if its task has just finished', async () => {
  const { made, clock, run } = await started({ spares: 0 });
  const { ended } = run({ timeLimit: 1 });
  const [child] = made as [FakeChild];
  child.isDeaf = true;
  clock.advance(1000);
  expect(child.signals).toEqual(['SIGKILL']);
  child.returns(child.runs[0]);
  expect(await ended).toEqual({ kind: 'timeout', limitSeconds: 1 });
  const next = run();
  expect(child.runs).toHaveLength(1);
  child.exit(SIGKILL);
  ready(made[1]);
  made[1]?.returns(made[1].runs[0]);
  expect(await next.ended).toMatchObject({ kind: 'success' });
});

test('a hard time limit set on a running task kills it if the limit has already passed', async () => {
  const { pool, made, clock, run } = await started();
  const { request, ended } = run();
  request.startedAt = Date.now() / 1000 - 60;
  pool.setTimeLimits(request, { soft: null, hard: 30 });
  clock.advance(0);
  expect(made[0]?.signals).toEqual(['SIGKILL']);
  expect(await ended).toEqual({ kind: 'timeout', limitSeconds: 30 });
});

test('a child that is removed during startup gets no tasks, even if it becomes ready', async () => {
  const { pool, made, run } = await started({ spares: 0 });
  pool.grow(1);
  const late = made[1] as FakeChild;
  late.isDeaf = true;
  pool.shrink(1);
  ready(late);
  expect(pool.capacity).toBe(1);
  void run();
  void run();
  expect(late.runs).toEqual([]);
});

test('a child that ignores SIGTERM is killed, and its slot is restored', async () => {
  const { pool, made, clock, run } = await started({ spares: 0 });
  const { request, ended } = run();
  const [child] = made as [FakeChild];
  child.isDeaf = true;
  child.say(FRAME.handlesTerm, '1');
  expect(pool.terminate(request, 'SIGTERM')).toBe(true);
  clock.advance(1999);
  expect(child.signals).toEqual(['SIGTERM']);
  child.isDeaf = false;
  clock.advance(1);
  expect(await ended).toEqual({ kind: 'revoked', reason: 'terminated', signum: 15 });
  ready(made[1]);
  expect(pool.capacity).toBe(1);
});

test.each([
  ['has no handler', false, 0, ['SIGTERM', 'SIGKILL']],
  ['has a handler, but is blocked', true, 2000, ['SIGTERM', 'SIGKILL']],
  ['has a handler, but has blocked since the abort', true, 1500, ['SIGTERM', 'SIGKILL']],
  ['has a handler that can run', true, 0, ['SIGTERM']],
])("when a terminate's grace ends, a process that %s gets its signals", async (_, hasHandler, blockedMs, signals) => {
  const { pool, made, clock, run } = await started();
  const { request } = run();
  const [child] = made as [FakeChild];
  child.isDeaf = true;
  if (hasHandler) child.say(FRAME.handlesTerm, '1');
  request.signum = 15;
  pool.abort(request, new TaskRevokedError('terminated'));
  for (let leftMs = 2000; leftMs > 0; leftMs -= 250) {
    if (leftMs > blockedMs) child.say(FRAME.pong);
    clock.advance(250);
  }
  pool.terminate(request, 'SIGTERM');
  expect(child.signals).toEqual(signals);
});

test.each<[string, (rig: Rig, child: FakeChild) => void]>([
  ['has aborted the signal', (_, child) => child.say(FRAME.pong)],
  ['is blocked', ({ clock }) => clock.advance(250)],
])('at the hard limit, a thread is ended once it %s', async (_, then) => {
  const rig = await started({ name: 'threads' });
  const { ended } = rig.run({ timeLimit: 1 });
  const [child] = rig.made as [FakeChild];
  rig.clock.advance(1000);
  expect([child.sent.slice(-2), child.signals]).toEqual([[FRAME.abort, FRAME.ping], []]);
  then(rig, child);
  expect(child.signals).toEqual(['SIGKILL']);
  expect(await ended).toEqual({ kind: 'timeout', limitSeconds: 1 });
});

test('a busy process that has got SIGTERM is replaced only when it has finished', async () => {
  const { made, run } = await started({ spares: 0 });
  const { ended } = run();
  const [child] = made as [FakeChild];
  child.say(FRAME.retire, 'it received SIGTERM', 0, 'SIGTERM');
  expect(made).toHaveLength(1);
  child.returns(child.runs[0]);
  expect(await ended).toMatchObject({ kind: 'success' });
  expect(made).toHaveLength(2);
});

test.each<[string, (rig: Rig, child: FakeChild) => void]>([
  ['returns', (_, child) => child.returns(child.runs[0])],
  ['reaches its hard time limit', ({ clock }) => clock.advance(1000)],
  ['exceeds its memory limit', (_, child) => child.say(FRAME.outOfMemory, '500')],
])('a task that %s while a terminate kills its child is revoked', async (_, meanwhile) => {
  const rig = await started();
  const { request, ended } = rig.run({ timeLimit: 1 });
  const [child] = rig.made as [FakeChild];
  child.isDeaf = true;
  rig.pool.terminate(request, 'SIGTERM');
  meanwhile(rig, child);
  child.exit(SIGKILL);
  expect(await ended).toEqual({ kind: 'revoked', reason: 'terminated', signum: 15 });
});

test.each(['prefork', 'threads'] as const)(
  'in %s, a terminated task whose child dies within the grace period is revoked, not lost',
  async (name) => {
    const { made, run } = await started({ name, slots: 2 });
    const [terminated, neighbour] = [run(), run()];
    terminated.request.signum = 15;
    made[0]?.exit({ exitCode: 1, signal: null });
    expect(await terminated.ended).toEqual({ kind: 'revoked', reason: 'terminated', signum: 15 });
    expect(await neighbour.ended).toMatchObject({ kind: 'lost' });
  },
);

test('the pool waits at most one second for a child that survives SIGKILL', async () => {
  const { made, clock, run } = await started({ spares: 0 });
  const { ended } = run({ timeLimit: 1 });
  (made[0] as FakeChild).isDeaf = true;
  clock.advance(2000);
  expect(await ended).toEqual({ kind: 'timeout', limitSeconds: 1 });
  expect(made).toHaveLength(2);
});

test('terminating one of two tasks in the same child process revokes it immediately and lets the other finish', async () => {
  const { pool, made, run } = await started({ slots: 2 });
  const [over, neighbour] = [run(), run()];
  const [child] = made as [FakeChild];
  pool.terminate(over.request, 'SIGTERM');
  expect(await over.ended).toMatchObject({ kind: 'revoked' });
  child.returns(child.runs[1]);
  expect(await neighbour.ended).toMatchObject({ kind: 'success' });
  expect(child.signals).toEqual([]);
});

test("a child process that ignores a terminate request is killed, but gets one more second if the worker's event loop was blocked", async () => {
  const { pool, made, clock, run } = await started({ slots: 2 });
  const over = run();
  void run();
  const [child] = made as [FakeChild];
  pool.terminate(over.request, 'SIGTERM');
  clock.block(5000);
  clock.advance(0);
  clock.advance(999);
  expect(child.signals).toEqual([]);
  clock.advance(1);
  expect(child.signals).toEqual(['SIGKILL']);
});

test('a task whose child dies before starting it is reassigned up to five times, and then reported as lost', async () => {
  const { made, run } = await started();
  const { request, ended } = run();
  for (let death = 0; death < 5; death += 1) {
    made[death]?.exit({ ...SIGKILL, isReadToEnd: true });
    expect([made[death + 1]?.runs, request.workerPid]).toEqual([made[0]?.runs, 101 + death]);
    ready(made[death + 2]);
  }
  made[5]?.exit({ ...SIGKILL, isReadToEnd: true });
  expect(await ended).toEqual({ kind: 'lost', pid: 105, exitCode: null, signal: 'SIGKILL', suspects: 1 });
});

test('a started task is reported as lost when its child dies', async () => {
  const { made, run } = await started();
  const { ended } = run();
  made[0]?.say(FRAME.begun, '', made[0].runs[0]);
  made[0]?.exit({ ...SIGKILL, isReadToEnd: true });
  expect(await ended).toMatchObject({ kind: 'lost', pid: 100 });
});

test('a task is reported as lost if the last messages from its dead child process are missing, because it may have started', async () => {
  const { made, run } = await started();
  const { ended } = run();
  made[0]?.exit(SIGKILL);
  expect(await ended).toMatchObject({ kind: 'lost', pid: 100 });
});

test('a task is reassigned to a free child process immediately if its own dies before receiving it', async () => {
  const { pool, made } = await started({ size: 2, spares: 0 });
  ready(made[1]);
  const { request } = makeRequest();
  expect(pool.assign(request)).toBe(100);
  made[0]?.exit(SIGKILL);
  void pool.run(request);
  expect(made[1]?.runs).toHaveLength(1);
});

test('an unstarted task whose child died gets the next free slot', async () => {
  const { pool, made, run } = await started({ size: 2, spares: 0 });
  ready(made[1]);
  const [first, second] = [run(), run()];
  made[0]?.exit({ ...SIGKILL, isReadToEnd: true });
  expect(pool.capacity).toBe(2);
  made[1]?.returns(made[1].runs[0]);
  await second.ended;
  expect(made[1]?.runs).toHaveLength(2);
  made[1]?.returns(made[1].runs[1]);
  expect(await first.ended).toMatchObject({ kind: 'success' });
});

test('a successful task between child crashes resets the restart backoff', async () => {
  const { made, clock, run } = await started({ spares: 0 });
  const last = (): FakeChild => made.at(-1) as FakeChild;
  for (let i = 0; i < 4; i += 1) {
    last().exit(SIGKILL);
    const { length } = made;
    clock.advance(500);
    expect(made).toHaveLength(length + 1);
    ready(last());
    const { ended } = run();
    last().returns(last().runs[0]);
    await ended;
    last().exit(SIGKILL);
    ready(last());
  }
});

test('a task that waits for a free child process can be terminated, and never starts', async () => {
  const { pool, made, clock } = await started({ spares: 0 });
  const { request } = makeRequest();
  pool.assign(request);
  made[0]?.exit(SIGKILL);
  const ended = pool.run(request);
  expect(pool.terminate(request, 'SIGTERM')).toBe(true);
  expect(await ended).toMatchObject({ kind: 'revoked' });
  clock.advance(500);
  ready(made[1]);
  expect(made[1]?.runs).toEqual([]);
});

test("a memory-limited thread's exit is a MemoryError or a lost task, and causes no restart backoff", async () => {
  const { made, run } = await started({ name: 'threads', spares: 0 });
  const limited = { resourceLimits: { memory: 100 } };
  const [full, ended] = [run(limited), run(limited)];
  made[1]?.exit({ exitCode: 1, signal: null, reason: 'heap', isOutOfHeap: true });
  expect(await full.ended).toMatchObject({ kind: 'failure', exception: { excType: 'MemoryError' } });
  ready(made[2]);
  made[2]?.exit({ exitCode: 3, signal: null });
  expect(await ended.ended).toMatchObject({ kind: 'lost', exitCode: 3 });
  // A lost member is replaced at once.
  made[0]?.returns(0);
  const { ended: lost } = run();
  made[0]?.exit(SIGKILL);
  expect(await lost).toMatchObject({ kind: 'lost' });
  expect(made).toHaveLength(4);
});
