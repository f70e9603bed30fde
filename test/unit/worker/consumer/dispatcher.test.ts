import { expect, test } from '@jest/globals';
import type { Outcome } from '../../../../src/tasks/outcome/outcome.ts';
import { Dispatcher, type DispatcherOptions } from '../../../../src/worker/consumer/dispatcher.ts';
import { prefetchBytes } from '../../../../src/worker/consumer/prefetch-bytes.ts';
import { fakePool } from '../fake-pool.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { resolveConfig } from '../../../../src/config/config.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { makeRequest } from '../requests.ts';
import { quietTrials } from '../crash-isolation.ts';

const DONE: Outcome = { kind: 'success', value: 1, runtimeSeconds: 0 };

const channel = { waiting: undefined, demandChanged: () => undefined };

interface Rig {
  readonly dispatcher: Dispatcher;
  readonly settled: Request[];
  readonly finish: (() => void)[];
  limited: number;
  isAlone: boolean;
}

type Stages = DispatcherOptions['stages'];

function stagesWith({
  accept = () => true,
  settle = async () => undefined,
}: Partial<Stages['acceptance'] & Stages['settlement']> = {}): Stages {
  return {
    gates: { pending: 0 },
    acceptance: { accept },
    ownership: { beforeOutcome: () => undefined },
    settlement: { settle },
    features: { left: () => undefined, trackerOf: () => undefined },
  };
}

function rig(concurrency: number, prefetchMultiplier: number, more: Partial<DispatcherOptions> = {}): Rig {
  const settled: Request[] = [];
  const finish: (() => void)[] = [];
  const state: Rig = { settled, finish, limited: 0, isAlone: false, dispatcher: undefined as unknown as Dispatcher };
  const pool = fakePool({
    concurrency,
    run: () => new Promise((resolve) => finish.push(() => resolve(DONE))),
  });
  const dispatcher = new Dispatcher({
    crashIsolation: quietTrials(),
    state: new WorkerState(resolveConfig({})),
    pool,
    prefetchMultiplier,
    isAlone: () => state.isAlone,
    limited: () => state.limited,
    started: () => undefined,
    stages: stagesWith({ settle: async (request) => void settled.push(request) }),
    failed: () => undefined,
    channel,
    ...more,
  });
  return Object.assign(state, { dispatcher });
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('tasks that wait for a rate limit count against the prefetch limit, but use no pool slots', () => {
  const subject = rig(2, 4);
  expect(subject.dispatcher.demand()).toEqual({ free: 2, room: 6, ahead: 0 });
  subject.limited = 3;
  expect(subject.dispatcher.demand()).toEqual({ free: 2, room: 3, ahead: 3 });
  subject.limited = 7;
  expect(subject.dispatcher.demand()).toMatchObject({ free: 1, room: 0 });
  subject.limited = 8;
  expect(subject.dispatcher.demand()).toMatchObject({ free: 0, room: 0 });
});

test("a queue's only worker fetches up to its prefetch limit, and running tasks count only if they use acksLate", () => {
  const subject = rig(2, 4);
  subject.isAlone = true;
  expect(subject.dispatcher.demand()).toEqual({ free: 8, room: 0, ahead: 0 });
  subject.dispatcher.reserve(makeRequest().request);
  subject.dispatcher.reserve(makeRequest({ options: { acksLate: true } }).request);
  expect(subject.dispatcher.demand()).toMatchObject({ free: 7, room: 0 });
  for (let i = 0; i < 7; i += 1) subject.dispatcher.reserve(makeRequest().request);
  expect(subject.dispatcher.demand()).toMatchObject({ free: 0, room: 0 });
});

test("a queue's only worker with a prefetch multiplier of 1 fetches only as many tasks as it can start", () => {
  const subject = rig(2, 1);
  subject.isAlone = true;
  expect(subject.dispatcher.demand()).toEqual({ free: 2, room: 0, ahead: 0 });
});

test('the dispatcher caps the number of prefetched tasks even if prefetch is unlimited', () => {
  const subject = rig(2, 0);
  subject.limited = 20_000;
  expect(subject.dispatcher.demand()).toMatchObject({ free: 0, room: 0 });
});

test.each([true, false])(
  'the dispatcher limits prefetch by bytes, but still fills free slots (sole consumer: %s)',
  async (isAlone) => {
    const state = new WorkerState(resolveConfig({}));
    const bytes = makeRequest().request.delivery.raw.length;
    const { dispatcher, finish } = rig(1, 100, { state, isAlone: () => isAlone, prefetchBytes: 2 * bytes });
    const wanted = (): number => dispatcher.demand().free + dispatcher.demand().room + dispatcher.prefetchRoom;
    for (let i = 0; i < 3; i += 1) {
      expect(wanted()).toBeGreaterThan(0);
      dispatcher.reserve(makeRequest().request);
    }
    expect(wanted()).toBe(0);
    finish[0]?.();
    await turn();
    expect(wanted()).toBeGreaterThan(0);
    const { request } = makeRequest();
    dispatcher.reserve(request);
    expect(state.unreserveAll((each) => each === request)).toHaveLength(1);
    expect([state.reserved, state.reservedBytes]).toEqual([[request], bytes]);
  },
);

test('the prefetch byte limit is lower in a container with little memory', () => {
  const MiB = 2 ** 20;
  expect([192 * MiB, 8192 * MiB, null].map((memory) => prefetchBytes(memory) / MiB)).toEqual([3, 16, 16]);
});

test('after abandon(), the dispatcher starts no new task and does not process the outcome of a running one', async () => {
  const subject = rig(2, 4);
  subject.dispatcher.reserve(makeRequest().request);
  subject.dispatcher.reserve(makeRequest().request);
  subject.finish[0]?.();
  await turn();
  expect(subject.settled).toHaveLength(1);
  subject.dispatcher.abandon();
  subject.finish[1]?.();
  await turn();
  expect(subject.settled).toHaveLength(1);
  subject.dispatcher.reserve(makeRequest().request);
  expect(subject.finish).toHaveLength(2);
});

test('a task does not start if its acknowledgement completes during a cold shutdown', async () => {
  const ran: Request[] = [];
  const pool = fakePool({ run: (request) => new Promise(() => void ran.push(request)) });
  const { dispatcher } = rig(2, 4, { pool, stages: stagesWith({ accept: () => Promise.resolve(true) }) });
  dispatcher.reserve(makeRequest().request);
  expect(dispatcher.running).toBe(1);
  dispatcher.abandon();
  await turn();
  expect(ran).toEqual([]);
});

test('the dispatcher asks for the next task while the result of an acksLate task is being stored', async () => {
  const subject = rig(2, 4, {
    isAlone: () => true,
    stages: stagesWith({ settle: () => new Promise(() => undefined) }),
  });
  subject.dispatcher.reserve(makeRequest({ options: { acksLate: true } }).request);
  expect(subject.dispatcher.demand().free).toBe(7);
  subject.finish[0]?.();
  await turn();
  expect(subject.dispatcher.demand().free).toBe(8);
});

test('an accepted task does not start until the pool signals that it may', async () => {
  let giveTurn: (value: unknown) => void = () => undefined;
  const started: string[] = [];
  const pool = fakePool({ turn: () => new Promise((resolve) => (giveTurn = resolve)) });
  const { dispatcher } = rig(1, 4, { pool, started: ({ id }) => void started.push(id) });
  dispatcher.reserve(makeRequest({ message: { id: 'first' } }).request);
  await turn();
  expect(started).toEqual([]);
  giveTurn(true);
  await turn();
  expect(started).toEqual(['first']);
});

test('a task that is terminated while it is being accepted does not run', async () => {
  let accept: (isAccepted: boolean) => void = () => undefined;
  const outcomes: unknown[] = [];
  const subject = new Dispatcher({
    crashIsolation: quietTrials(),
    state: new WorkerState(resolveConfig({})),
    pool: fakePool(),
    prefetchMultiplier: 4,
    limited: () => 0,
    started: () => undefined,
    stages: stagesWith({
      accept: () => new Promise((resolve) => (accept = resolve)),
      settle: async (_request, outcome) => void outcomes.push(outcome),
    }),
    failed: () => undefined,
    channel,
  });
  const { request } = makeRequest();
  subject.reserve(request);
  request.signum = 15;
  accept(true);
  await turn();
  expect(outcomes).toEqual([{ kind: 'revoked', reason: 'terminated', signum: 15 }]);
});

test("the dispatcher starts tasks up to the pool's current capacity, and more when the capacity grows", async () => {
  const finish: (() => void)[] = [];
  const size = { concurrency: 2, capacity: 1 };
  const pool = fakePool({ run: () => new Promise((resolve) => finish.push(() => resolve(DONE))) });
  const subject = new Dispatcher({
    crashIsolation: quietTrials(),
    state: new WorkerState(resolveConfig({})),
    pool: Object.defineProperties(pool, {
      concurrency: { get: () => size.concurrency },
      capacity: { get: () => size.capacity },
    }),
    prefetchMultiplier: 4,
    limited: () => 0,
    stages: stagesWith(),
    started: () => undefined,
    failed: () => undefined,
    channel,
  });
  expect(subject.demand()).toEqual({ free: 1, room: 6, ahead: 0 });
  for (let i = 0; i < 4; i += 1) subject.reserve(makeRequest().request);
  await turn();
  expect(finish).toHaveLength(1);
  size.concurrency = 3;
  size.capacity = 3;
  subject.poolChanged();
  await turn();
  expect(finish).toHaveLength(3);
  expect(subject.demand()).toEqual({ free: 0, room: 8, ahead: 1 });
  expect(subject.prefetchCount).toBe(12);
});

test('the last free slot alternates between prefetched tasks and tasks that wait in Redis', () => {
  const waiting = { dueAt: Infinity };
  const state = new WorkerState(resolveConfig({}));
  const dispatcher = new Dispatcher({
    crashIsolation: quietTrials(),
    state,
    pool: fakePool({ concurrency: 2, run: () => new Promise(() => undefined) }),
    prefetchMultiplier: 4,
    stages: stagesWith(),
    started: () => undefined,
    failed: () => undefined,
    channel: { ...channel, waiting: waiting as never },
  });
  dispatcher.reserve(makeRequest().request);
  waiting.dueAt = 0;
  dispatcher.reserve(makeRequest().request);
  expect([dispatcher.running, state.reserved.length]).toEqual([1, 1]);
  waiting.dueAt = Infinity;
  dispatcher.poolChanged();
  expect([dispatcher.running, state.reserved.length]).toEqual([2, 0]);
});
