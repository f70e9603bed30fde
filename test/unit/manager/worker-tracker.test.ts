import { expect, test } from '@jest/globals';
import type { Member } from '../../../src/broker/places/members.ts';
import { countFinishedActive, departedWorkers } from '../../../src/operations/history/departed-workers.ts';
import type { Past } from '../../../src/operations/base/past.ts';
import { RedisLatency } from '../../../src/events/heartbeats.ts';
import type { ReceivedEvent } from '../../../src/events/receiver.ts';
import { senderOf, type WorkerProcess } from '../../../src/features/history/roster.ts';
import { WorkerTracker } from '../../../src/manager/watching/worker-tracker.ts';

/** Simulates one worker with pid 1, as in a container, and a manager that polls every second. */
function world({ software = 'py-celery', isSolo = false, hasHeartbeats = true } = {}) {
  const state = { now: 100, startedAt: 90, isUp: true, mailboxes: ['w'], members: [] as Member[] };
  /** In seconds: a round trip to Redis, the delay of a reply, and how far the worker's clock is ahead. */
  const lag = { redis: 0, reply: 0, clock: 0 };
  const latency = new RedisLatency();
  let tracker = new WorkerTracker([], state.now * 1000, latency);
  const extraFields: Record<string, unknown> = {};
  const round = (...types: string[]): void => {
    const nowMs = (state.now += 1) * 1000;
    const fields = { hostname: 'w', pid: 1, freq: 2, active: 0, sw_ident: software, local_received: state.now };
    const events = types.map(
      (type) => ({ type, ...fields, ...extraFields, timestamp: state.now + lag.clock }) as unknown as ReceivedEvent,
    );
    const isAsked = tracker.namesToAsk(events, state, nowMs).includes('w');
    const identity = {
      name: 'w',
      pid: 1,
      startedMs: (state.startedAt + lag.reply) * 1000,
      replyMs: lag.reply * 1000,
      isSolo,
    };
    latency.record(lag.redis * 1000, nowMs);
    tracker.update(events, isAsked && state.isUp ? [identity] : [], state, nowMs);
  };
  const statusesAfter = (seconds: number): string[] => {
    for (let second = 0; second < seconds; second += 1)
      round(...(state.isUp && hasHeartbeats ? ['worker-heartbeat'] : []));
    return tracker.processes.map(({ status }) => status);
  };
  const restartManager = (downSeconds: number): void => {
    tracker = new WorkerTracker(structuredClone(tracker.processes), (state.now += downSeconds) * 1000);
  };
  expect(statusesAfter(20)).toEqual(['online']);
  return { state, lag, extraFields, round, statusesAfter, restartManager, processes: () => tracker.processes };
}

const lease = (isAlive: boolean): Member[] => [{ node: 'w', liveness: isAlive ? 'alive' : 'dead' } as Member];

test.each([true, false])(
  'a vanished Python worker (heartbeats: %s) is marked lost only if its remote control queue remains',
  (hasHeartbeats) => {
    for (const [mailboxes, status] of [
      [['w'], 'lost'],
      [[], 'stopped'],
    ] as const) {
      const { state, statusesAfter } = world({ hasHeartbeats });
      Object.assign(state, { isUp: false, mailboxes });
      expect([statusesAfter(4), statusesAfter(15)]).toEqual([['online'], [status]]);
    }
  },
);

test('while Redis is slow, a worker may be silent for longer', () => {
  const { state, lag, statusesAfter } = world();
  [lag.redis, state.isUp] = [1, false];
  expect([statusesAfter(30), statusesAfter(5)]).toEqual([['online'], ['lost']]);
});

test('a slow round trip delays the report of a death by at most half a minute', () => {
  const { state, lag, statusesAfter } = world();
  [lag.redis, state.isUp] = [9, false];
  statusesAfter(1);
  lag.redis = 0;
  expect([statusesAfter(30), statusesAfter(4)]).toEqual([['online'], ['lost']]);
});

test('replies with an earlier start than the known one add one process, and not one each', () => {
  const { state, statusesAfter } = world({ hasHeartbeats: false });
  state.startedAt -= 10;
  expect(statusesAfter(60)).toEqual(['gone', 'online']);
});

test('a late reply is not taken for a restart, although its uptime gives a later start', () => {
  const { lag, round, statusesAfter } = world();
  lag.reply = 4;
  round('worker-online');
  expect(statusesAfter(5)).toEqual(['online']);
});

test("a worker's clock offset is noted until it is corrected, and heartbeats that are briefly delayed show none", () => {
  const { lag, statusesAfter, processes } = world();
  const offsetAfter = (clock: number, seconds: number): number | undefined => {
    lag.clock = clock;
    statusesAfter(seconds);
    return processes()[0]?.clockOffsetMs;
  };
  const steps = [
    [-40, 9],
    [0, 20],
    [-300, 20],
    [120, 20],
    [0, 20],
  ] as const;
  expect(steps.map(([clock, seconds]) => offsetAfter(clock, seconds))).toEqual([
    undefined,
    undefined,
    -300_000,
    120_000,
    undefined,
  ]);
});

test('an unresponsive solo worker is marked silent rather than lost, and online when it replies', () => {
  const { state, statusesAfter } = world({ isSolo: true });
  state.isUp = false;
  expect(statusesAfter(100)).toEqual(['silent']);
  state.isUp = true;
  expect(statusesAfter(1)).toEqual(['online']);
});

test('a silent worker that replies again loses what was noted about its tasks', () => {
  const { state, statusesAfter, processes } = world({ isSolo: true });
  state.isUp = false;
  expect(statusesAfter(100)).toEqual(['silent']);
  for (const process of processes()) Object.assign(process, { tasks: [], finishedActive: 1 });
  state.isUp = true;
  statusesAfter(1);
  expect(processes()).toMatchObject([{ tasks: null, finishedActive: 0 }]);
});

test('a celeriac worker is not reported as lost while it renews its lease', () => {
  const { state, statusesAfter } = world({ software: 'celeriac' });
  Object.assign(state, { isUp: false, members: lease(true) });
  expect(statusesAfter(100)).toEqual(['online']);
  state.members = lease(false);
  expect(statusesAfter(1)).toEqual(['lost']);
});

test('a Python worker is reported as lost even if a celeriac worker with its name renews its lease', () => {
  const { state, statusesAfter } = world();
  Object.assign(state, { isUp: false, members: lease(true) });
  expect(statusesAfter(20)).toEqual(['lost']);
});

test('after one of two same-named workers dies, events go to the survivor and the report notes the ambiguity', () => {
  const common = { name: 'w', tasks: [], active: 0 };
  const workers = [
    { ...common, status: 'online', fromMs: 0, startedMs: 0, lastSeenMs: 90_000, leftByMs: null },
    { ...common, status: 'lost', fromMs: 10_000, startedMs: 10_000, lastSeenMs: 50_000, leftByMs: 56_000 },
  ] as unknown as WorkerProcess[];
  expect([20_000, 60_000].map((atMs) => senderOf(workers, { worker: 'w', atMs })?.status)).toEqual(['lost', 'online']);
  expect(departedWorkers({ workers } as unknown as Past)).toMatchObject([
    { unknowns: [{ text: expect.stringContaining('Another worker had the same name') }] },
  ]);
});

test.each([
  ['ended after it', 1000, { state: 'SUCCESS', atMs: 2500 }, 0],
  ['ended before it', 1000, { state: 'SUCCESS', atMs: 1500 }, 1],
  ['started after it', 2100, { state: 'SUCCESS', atMs: 2500 }, 1],
  ['was ended by another worker', 1000, { state: 'SUCCESS', atMs: 2500, worker: 'other' }, 1],
])(
  "the task that a dead worker's last heartbeat counted is unknown unless a run spans it: one that %s",
  (_, atMs, end, unknowns) => {
    const worker = { name: 'w', status: 'lost', tasks: [], active: 1, activeAtMs: 2000 } as unknown as WorkerProcess;
    const steps = [
      { state: 'STARTED', worker: 'w', atMs },
      { worker: 'w', ...end },
    ];
    const past = { workers: [worker], tasks: () => [{ steps }] } as unknown as Past;
    worker.finishedActive = countFinishedActive(worker, past);
    expect(departedWorkers(past)[0]?.unknowns).toHaveLength(unknowns);
  },
);

test.each([
  ['lost online', true],
  ['lost stopped', true],
  ['stopped lost', false],
  ['lost gone', false],
])('of the processes "%s" of one name, the lost one counts as restarted: %s', (statuses, wasRestarted) => {
  const workers = statuses.split(' ').map((status, at) => ({
    name: 'w',
    status,
    tasks: [],
    active: 0,
    startedMs: at * 60_000,
    lastSeenMs: at * 60_000 + 50_000,
  }));
  const lost = departedWorkers({ workers } as unknown as Past).find(({ status }) => status === 'lost');
  expect(lost).toMatchObject({ wasRestarted });
});

test('a worker restart with the same pid is distinguished from a reconnect', () => {
  const { state, round, statusesAfter } = world();
  round('worker-online');
  expect(statusesAfter(5)).toEqual(['online']);
  state.startedAt = state.now;
  round('worker-online');
  expect(statusesAfter(5)).toEqual(['lost', 'online']);
  state.startedAt = state.now;
  round('worker-offline', 'worker-online');
  expect(statusesAfter(30)).toEqual(['lost', 'stopped', 'online']);
});

test.each([
  ['answers', true, 0],
  ['dies before it answers', false, 0],
  ['has a clock that is behind', true, -20],
])('the tasks before `worker-online` belong to a restarted worker that %s, once it consumes', (_, isUp, clock) => {
  const { state, lag, extraFields, round, processes } = world({ software: 'celeriac' });
  const sinceMs = (state.now + clock) * 1000 + 700;
  Object.assign(state, { startedAt: state.now, isUp });
  [lag.clock, extraFields['celeriac_consuming_since']] = [clock, sinceMs / 1000];
  round('worker-online');
  const senders = [sinceMs - 1, sinceMs].map((atMs) => senderOf(processes(), { worker: 'w', atMs })?.status);
  expect(senders).toEqual(['lost', 'online']);
});

test.each([undefined, 'soon', -1, 1e300])('a worker that consumes since %p begins with its event', (since) => {
  const { state, extraFields, round, processes } = world();
  [state.startedAt, extraFields['celeriac_consuming_since']] = [state.now, since];
  round('worker-online');
  expect(processes()[1]?.fromMs).toBe(state.now * 1000);
});

test('a worker that exits while no manager runs is marked gone, not lost', () => {
  const { state, statusesAfter, restartManager } = world({ software: 'celeriac' });
  restartManager(600);
  expect(statusesAfter(30)).toEqual(['online']);
  restartManager(600);
  state.startedAt = state.now - 60;
  expect(statusesAfter(30)).toEqual(['gone', 'online']);
  restartManager(600);
  Object.assign(state, { isUp: false, mailboxes: [] });
  expect(statusesAfter(30)).toEqual(['gone', 'gone']);
});
