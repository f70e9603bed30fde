/** Tasks suspected of crashing a worker each start in isolation, and the isolation has a time limit. */
import { beforeEach, expect, test } from '@jest/globals';
import type { IsolationRun } from '../../../../src/broker/leases/crash-suspects.ts';
import { resolveConfig } from '../../../../src/config/config.ts';
import type { Crashes } from '../../../../src/protocol/crashes.ts';
import type { Outcome } from '../../../../src/tasks/outcome/outcome.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { Dispatcher } from '../../../../src/worker/consumer/dispatcher.ts';
import type { CrashIsolationOptions } from '../../../../src/worker/gates/crash-isolation.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { fakePool } from '../fake-pool.ts';
import { makeRequest } from '../requests.ts';
import { quietTrials } from '../crash-isolation.ts';

const DONE: Outcome = { kind: 'success', value: 1, runtimeSeconds: 0 };
const ONCE: Crashes = { among: 1, suspects: 5, alone: [] };
const ALONE: IsolationRun = { running: ['tag'], isAlone: true };
const BESIDE: IsolationRun = { running: ['tag', 'tag'], isAlone: false };

let clock: FakeClock;
let state: WorkerState;
let notes: (IsolationRun | null)[];
let left: (Request | undefined)[];
let active: Set<Request>;
/** For each running task, in start order, a function that finishes it. */
let running: Map<string, () => void>;
let dispatcher: Dispatcher;

function start(given: Partial<CrashIsolationOptions> = {}): void {
  clock = new FakeClock();
  state = new WorkerState(resolveConfig({}));
  notes = [];
  left = [];
  active = new Set();
  running = new Map();
  dispatcher = new Dispatcher({
    crashIsolation: quietTrials({
      clock,
      activeRequests: () => [...active],
      recordRun: async (trial) => void notes.push(trial),
      requeueWaiting: (but) => left.push(but),
      changed: () => dispatcher.poolChanged(),
      ...given,
    }),
    state,
    pool: fakePool({
      concurrency: 5,
      run: (request) => new Promise((resolve) => running.set(request.name, () => resolve(DONE))),
    }),
    prefetchMultiplier: 4,
    stages: {
      ownership: { beforeOutcome: () => undefined },
      gates: { pending: 0 },
      acceptance: { accept: (request) => active.add(request).has(request) },
      settlement: { settle: async (request) => void running.delete(request.name) },
      features: { left: (request) => active.delete(request), trackerOf: () => undefined },
    },
    started: () => undefined,
    failed: (_request, error) => {
      throw error;
    },
    channel: { waiting: undefined, demandChanged: () => undefined },
  });
}
beforeEach(() => start());

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function reserve(name: string, crashes?: Crashes, acksLate = true): Promise<Request> {
  const { request } = makeRequest({
    options: { acksLate },
    message: { shadow: name },
    ...(crashes === undefined ? {} : { crashes }),
  });
  dispatcher.reserve(request);
  await turn();
  return request;
}

async function end(name: string): Promise<void> {
  running.get(name)?.();
  await turn();
}

const names = (): string[] => [...running.keys()];

test('tasks suspected of crashing a worker run alone, one at a time, and each run is recorded before it starts', async () => {
  await reserve('s1', ONCE);
  await reserve('s2', ONCE);
  await reserve('other');
  expect(names()).toEqual(['s1']);
  expect(notes).toEqual([ALONE]);
  expect(dispatcher.demand()).toEqual({ free: 0, room: 0, ahead: 0 });
  await end('s1');
  expect(names()).toEqual(['s2']);
  expect(notes).toEqual([ALONE, null, ALONE]);
  await end('s2');
  await reserve('another');
  expect(names()).toEqual(['other', 'another']);
  expect(notes.at(-1)).toBeNull();
  expect(dispatcher.demand().free).toBe(3);
  expect(clock.pending).toBe(0);
});

test('a task suspected of crashing a worker waits a limited time for running tasks, and then runs alongside them', async () => {
  await reserve('long');
  await reserve('short');
  const suspect = await reserve('s', ONCE);
  await reserve('other');
  clock.advance(900);
  await end('short');
  expect(names()).toEqual(['long']);
  clock.advance(200);
  expect(left).toHaveLength(1);
  clock.advance(899);
  await turn();
  expect(names()).toEqual(['long']);
  // Meanwhile, other workers may take the waiting tasks.
  expect(left).toEqual([suspect]);
  clock.advance(1);
  await turn();
  expect(names()).toEqual(['long', 's']);
  expect(notes).toEqual([BESIDE]);
});

test('a worker that stopped fetching to run a crash-suspected task alone resumes fetching if that task is removed', async () => {
  await reserve('long');
  await reserve('s', ONCE);
  expect(dispatcher.demand().free).toBe(0);
  state.unreserveAll();
  clock.advance(2000);
  expect(dispatcher.demand().free).toBe(4);
  expect(clock.pending).toBe(0);
});

test('a long-running task suspected of crashing a worker blocks other tasks only once, for a limited time', async () => {
  await reserve('s1', ONCE);
  await reserve('s2', ONCE);
  await reserve('other');
  clock.advance(2000);
  await turn();
  expect(names()).toEqual(['s1', 's2']);
  expect(notes).toEqual([ALONE, null, BESIDE]);
  clock.advance(2000);
  await turn();
  expect(names()).toEqual(['s1', 's2', 'other']);
});

test('a task suspected of crashing a worker stays recorded as running alone until another task starts', async () => {
  await reserve('s', ONCE);
  clock.advance(600_000);
  await turn();
  expect(notes).toHaveLength(1);
  expect(dispatcher.demand().free).toBe(4);
  await reserve('other');
  expect(notes).toEqual([ALONE, null]);
  expect(names()).toEqual(['s', 'other']);
});

test('the more often a task has crashed a worker, the longer it may run alone', async () => {
  await reserve('s', { ...ONCE, among: 3 });
  await reserve('other');
  clock.advance(49_999);
  await turn();
  expect(names()).toEqual(['s']);
  clock.advance(1);
  await turn();
  expect(names()).toEqual(['s', 'other']);
});

const killer: Crashes = { among: 0, suspects: 1, alone: ['1234'] };
type Case = [
  what: string,
  isIsolated: boolean,
  crashes: Crashes,
  given?: Partial<CrashIsolationOptions & { acksLate: boolean }>,
];
test.each<Case>([
  ['that crashed a pool process', true, killer],
  ['that crashed its own dedicated process', false, killer, { isolates: true }],
  ['that was running when a whole worker died', true, ONCE, { isolates: true }],
  ['that acknowledges early', false, ONCE, { acksLate: false }],
  ['under maxCrashes: 0', false, ONCE, { maxCrashes: 0 }],
  ['that has exceeded maxCrashes', false, { ...ONCE, alone: ['1', '2', '3', '4'] }],
])('whether a task %s must run alone on the worker: %s', async (...[, isIsolated, crashes, given]) => {
  start(given);
  await reserve('s', crashes, given?.acksLate);
  await reserve('other');
  expect(names()).toEqual(isIsolated ? ['s'] : ['s', 'other']);
});

test('a task suspected of crashing a worker still runs if Redis cannot record that it runs alone', async () => {
  start({ recordRun: () => Promise.reject(new Error('away')) });
  await reserve('s', ONCE);
  await end('s');
  await reserve('other');
  expect(names()).toEqual(['other']);
});

test('stopping the dispatcher clears the isolation timers', async () => {
  await reserve('long');
  await reserve('s', ONCE);
  void dispatcher.stop();
  expect(clock.pending).toBe(0);
});
