import { expect, test } from '@jest/globals';
import type { EntryOverview } from '../../../src/beat/overview.ts';
import { applyChange, type TaskRecord } from '../../../src/features/history/record.ts';
import type { WorkerProcess } from '../../../src/features/history/roster.ts';
import { deriveConditions } from '../../../src/operations/health/derive.ts';
import { beatStoppedSince } from '../../../src/operations/health/reading/beat-stop.ts';
import { withCorrectedTimes } from '../../../src/operations/health/reading/clocks.ts';
import { dropsIn } from '../../../src/operations/health/reading/drops.ts';
import { runsByName } from '../../../src/operations/health/reading/runs.ts';
import { similarQueue } from '../../../src/operations/health/reading/similar-queue.ts';
import type {
  Backlog,
  Consumer,
  Death,
  Run,
  ServerSymptoms,
  Symptoms,
  TaskSymptoms,
} from '../../../src/operations/health/symptoms.ts';

type Case = [name: string, symptoms: Partial<Symptoms>, conditions: string];

const IN_GET = { name: 'a@h', active: 2, blockedBy: 'quote' };
const nowMs = 1e12;
const ago = (seconds: number): number => nowMs - seconds * 1000;
const derive = (symptoms: Partial<Symptoms>) => deriveConditions({ nowMs, ...symptoms });

function queue(states: Consumer['state'][], stillSeconds: number, more: Partial<Backlog> = {}) {
  const consumers = states.map((state) => ({ name: `${state}@h`, state }));
  const times = { stillSinceMs: ago(stillSeconds), waitingSinceMs: ago(stillSeconds), pausedSinceMs: null };
  const backlog = { queue: 'q', queued: 141, limited: 0, isDue: true, hasOnlyPython: false, depths: [], awaited: [] };
  return { backlogs: [{ ...backlog, consumers, ...times, ...more }] };
}
const depths = (...all: number[]) => ({
  depths: all.map((depth, at) => ({ depth, atMs: ago(30 * (all.length - at)) })),
});

function redis(more: Partial<ServerSymptoms>): Partial<Symptoms> {
  const memory = { used: 10, limit: 100, eviction: 'safe', evictionPolicy: null } as const;
  return { servers: [{ name: 'broker', url: 'redis://r', refusal: null, ...memory, ...more }] };
}

const RUNS: Record<string, Pick<Run, 'outcome'> & Partial<Run>> = {
  '.': { outcome: 'succeeded', seconds: 0.01 },
  s: { outcome: 'succeeded', seconds: 0.1 },
  S: { outcome: 'succeeded', seconds: 3 },
  F: { outcome: 'failed', exception: "KeyError('secret')" },
  B: { outcome: 'failed', worker: 'broken@h' },
  R: { outcome: 'retried' },
};
const GOOD = '.'.repeat(30);

/** Returns a task type with one run for each character, three seconds apart. */
function task(pattern: string, more: Partial<TaskSymptoms> = {}) {
  const runs = pattern
    .split('')
    .map((char, at) => ({ id: `${at}`, worker: 'a@h', atMs: ago(3 * (pattern.length - at)), ...RUNS[char] }) as Run);
  return { tasks: [{ name: 'pay', runs, running: [], latest: [], usual: null, ...more }] };
}

const death = (seconds: number, wasRestarted = true): Death => ({
  name: 'a@h',
  sinceMs: ago(seconds),
  wasRestarted,
  tasks: [],
  unknowns: [],
});

function schedule(state: 'running' | 'stopped', ...overdue: (number | null)[]): Partial<Symptoms> {
  const entry = { task: 'pay', schedule: '', source: 'redbeat', isEnabled: true, canRun: true } as const;
  const entries = overdue.map((overdueSeconds, at): EntryOverview => ({
    ...entry,
    name: `${at}`,
    overdueSeconds,
    lastRunAt: ago(600),
    nextRunAt: nowMs,
  }));
  return { schedule: { entries, beat: { state, detail: '' } } };
}
const failedAt = (seconds: number, state: TaskRecord['state'] = 'FAILURE') => ({
  latest: [{ id: 'a', state, atMs: ago(seconds), isReported: false }],
});
const stoppedFor = (seconds: number, overdue: number | null = null) => ({
  ...schedule('stopped', overdue),
  beatStoppedSinceMs: ago(seconds),
});
/** Returns calls at these offsets in each of four periods of the entry. */
const periodic = (...offsets: number[]) => ({
  ...schedule('running', null),
  ...task('', { arrivals: [2400, 1800, 1200, 600].flatMap((start) => offsets.map((offset) => ago(start - offset))) }),
});
const WORKERS = [{ name: 'py@h', language: 'python', fromMs: 0 }] as WorkerProcess[];
/** Returns the symptoms of calls that never started, three seconds apart. */
function unrun(length: number, facts: Partial<TaskRecord>, endedSeconds = 0) {
  const record = (_: unknown, at: number): TaskRecord => ({
    id: `${at}`,
    state: 'REVOKED',
    atMs: ago(endedSeconds + 3 * at),
    worker: 'a@h',
    steps: [],
    ...facts,
  });
  return { drops: dropsIn(Array.from({ length }, record), WORKERS) };
}
const EXPIRED = { revokeReason: 'expired' } as const;
const HUNG = { running: [{ id: 'a', sinceMs: ago(60), worker: 'b@h' }] };
const DISCARDED = { state: 'FAILURE', exception: "NotRegistered('pay')", worker: 'py@h' } as const;
const runFor = (seconds: number) => ({ running: [{ id: 'a', sinceMs: ago(seconds) }] });
/** Returns a queue whose only slot is held by the run `a` of `pay`. */
const held = (firstTask: string, stillSeconds = 60, more: Partial<Backlog> = {}) =>
  queue([], stillSeconds, {
    firstTask,
    consumers: [{ name: 'b@h', state: 'busy', holders: [{ id: 'a', task: 'pay' }] }],
    ...more,
  });
/** Returns a paused queue with one depth for each half minute. */
const pausedFor = (seconds: number, depthAt: (at: number) => number) =>
  queue(['free'], seconds, {
    pausedSinceMs: ago(seconds),
    queued: depthAt(30),
    ...depths(...Array.from({ length: 30 }, (_, at) => depthAt(at))),
  });
const missedReply = (consumedSeconds: number, hasReplied = false): Partial<Symptoms> => ({
  ...queue([], 60, { consumedAtMs: ago(consumedSeconds) }),
  hasWorkers: hasReplied,
  absentWorkers: [{ status: 'online', lastSeenMs: ago(1), hasReplied }],
});
const stranded = (seconds: number) => ({
  strandedChords: unrun(1, DISCARDED, seconds).drops.map((drop) => ({ groupId: 'g', missing: 1, drop })),
});
const DEPLOY = { hasWorkers: false, absentWorkers: [{ status: 'stopped', lastSeenMs: ago(5) }] } as const;
/** Returns the record of a call that has retried or snoozed twice a second. */
function storm(seconds: number, { isSnooze = false, sentSeconds = seconds } = {}): TaskRecord {
  let record = applyChange(undefined, ['a', 'RECEIVED', ago(sentSeconds), 'a@h', { name: 'pay' }]);
  for (let retries = 1; retries <= 2 * seconds; retries += 1) {
    const atMs = ago(seconds - retries / 2);
    record = applyChange(record, ['a', 'STARTED', atMs, 'a@h'], atMs);
    record = applyChange(record, ['a', 'RECEIVED', atMs, 'a@h', isSnooze ? {} : { retries }], atMs);
    record = applyChange(record, ['a', 'RETRY', atMs, 'a@h', {}], atMs);
  }
  return record;
}
/** Returns a run that has started on the clock of its worker, and whose start was stored on that of Redis. */
const started = (seconds: number, storedSeconds = seconds): TaskRecord =>
  applyChange(undefined, ['a', 'STARTED', ago(seconds), 'a@h', { name: 'pay' }], ago(storedSeconds));
const recorded = (record: TaskRecord, clockOffsetMs?: number) => {
  const workers = [{ name: 'a@h', status: 'online', clockOffsetMs }] as WorkerProcess[];
  return { tasks: runsByName(withCorrectedTimes([record], workers), 0, []) };
};
const BUSY = { tasks: task('.'.repeat(20)).tasks.flatMap((each) => Array.from({ length: 20 }, () => each)) };
const BLOCKED = { blockingCalls: [{ id: '0', name: 'pay', sinceMs: ago(60), waiting: 30 }] };
const EVICTS = { eviction: 'evicts', evictionPolicy: 'allkeys-lru' } as const;

test.each<Case>([
  ['a free slot for 29 s', queue(['free'], 29), ''],
  ['a free slot for 30 s', queue(['busy', 'free'], 30), 'critical stalled-queue'],
  ['a free slot for an unknown time', queue(['free'], 0, { waitingSinceMs: null }), 'info unknown'],
  ['busy slots for a minute', queue(['busy'], 60), ''],
  ['busy slots for 5 minutes', queue(['busy'], 300), 'warning stalled-queue'],
  ['an old backlog that was not watched', queue(['busy'], 900, { stillSinceMs: null }), ''],
  ['a consumer that does not reply', queue(['silent'], 30), 'critical stalled-queue'],
  ['a rate limit', queue(['limited'], 900), ''],
  ['an ETA or a shared limit', queue(['free'], 900, { isDue: false }), ''],
  ['a pause', queue(['free'], 900, { pausedSinceMs: 1, ...depths(1, 2, 3, 4) }), 'info unconsumed-queue'],
  ['a long pause with steady growth', pausedFor(900, (at) => at), 'warning unconsumed-queue'],
  ['a shorter pause with growth', pausedFor(899, (at) => at), 'info unconsumed-queue'],
  ['a long pause with one burst', pausedFor(900, (at) => (at < 15 ? 1 : 500)), 'info unconsumed-queue'],
  ['a growing pause during a deploy', { ...pausedFor(900, (at) => at), ...DEPLOY }, 'warning unconsumed-queue'],
  ['a worker that misses one reply', missedReply(15), ''],
  ['a worker that keeps missing replies', missedReply(30), 'critical no-workers'],
  ['a worker that has cancelled its queue', missedReply(15, true), 'critical unconsumed-queue'],
  ['no consumer', queue([], 30), 'critical unconsumed-queue'],
  ['one task without a consumer', queue([], 900, { queued: 1 }), 'warning unconsumed-queue'],
  ['no workers', { ...queue([], 30), hasWorkers: false }, 'critical no-workers'],
  ['a restart of the last worker', { ...queue([], 5), ...DEPLOY }, ''],
  ['a restart that takes too long', { ...queue([], 30), ...DEPLOY }, 'critical no-workers'],
  ['steady growth', queue(['busy'], 0, depths(10, 40, 70, 100)), 'warning growing-queue'],
  ['a burst', queue(['busy'], 0, depths(0, 1, 2, 100)), ''],
  ['a backlog that drains', queue(['busy'], 0, depths(10, 400, 300, 200)), ''],

  ['a few failures', task(`${GOOD}FFFF`), ''],
  ['the usual failures', task('..F'.repeat(30)), ''],
  ['far more failures', task(GOOD + '..F'.repeat(7)), 'warning failing-task'],
  ['nothing but failures', task('F'.repeat(500)), 'critical failing-task'],
  ['failures that have ended', task(`FFFFFFFF${GOOD}`), ''],
  ['failures long ago', { ...task('FFFFFFFF'), nowMs: ago(-900) }, ''],
  ['failures on one worker', task('.B'.repeat(10)), 'critical failing-worker'],
  ['failures since a deploy', task(GOOD + 'B'.repeat(10)), 'warning failing-task'],
  ['brief retries', task(`${GOOD}RRRRRR`), ''],
  ['lasting retries', task(GOOD + 'R'.repeat(15)), 'warning retrying-task'],
  ['the usual retries', task('RR.'.repeat(30)), ''],
  ['more retries than the history keeps', recorded(storm(40)), 'warning retrying-task'],
  ['a brief storm after a long wait', recorded(storm(20, { sentSeconds: 3600 })), ''],
  ['more snoozes than the history keeps', recorded(storm(40, { isSnooze: true })), ''],
  ['a retry that blocks its key', { ...task(`R${GOOD}`), ...BLOCKED }, 'warning retrying-task'],
  ['a long run on a right clock', recorded(started(1000)), 'info slow-task'],
  ['a new run on a clock that is behind', recorded(started(1000, 5)), ''],
  ['a long run on a clock that is behind', recorded(started(2000, 1000)), 'info slow-task'],
  ["a new run while the manager's clock is ahead", recorded(started(1000), -995_000), ''],
  ['a suspended job', recorded(Object.assign(started(1000), { reason: 'suspended' })), ''],
  ['a slowdown', task(GOOD + 'S'.repeat(20)), 'warning slow-task'],
  ['a slowdown by milliseconds', task(GOOD + 's'.repeat(20)), ''],
  ['mixed run times', task('..S'.repeat(10) + '.SS'.repeat(7)), ''],
  ['a task that was always slow', task('S'.repeat(50)), ''],
  ['a run that hangs', task(GOOD, { running: [{ id: 'a', sinceMs: ago(60) }] }), 'warning slow-task'],
  ['a long first run', task('', runFor(899)), ''],
  ['a very long first run', task('', runFor(900)), 'info slow-task'],
  ['a first run that blocks others', { ...task('', HUNG), ...held('mail') }, 'warning slow-task'],
  ['a first run that blocks others briefly', { ...task('', runFor(59)), ...held('mail') }, ''],
  ['a first run that blocks prefetched tasks', { ...task('', HUNG), blockingIds: ['a'] }, 'warning slow-task'],
  ['a first run before more of its kind', { ...task('', HUNG), ...held('pay') }, ''],
  ['a first run in a queue that moves', { ...task('', HUNG), ...held('mail', 5) }, ''],
  [
    'a first run in a paused queue',
    { ...task('', HUNG), ...held('mail', 60, { pausedSinceMs: ago(60) }) },
    'info unconsumed-queue',
  ],
  [
    'a long run that is rare',
    { ...task('', { ...HUNG, usual: { succeeded: 1, failed: 0, retried: 0, p50: 90, p95: 90 } }), ...held('mail') },
    '',
  ],
  [
    'a run whose result is refused',
    { ...task(GOOD, HUNG), ...redis({ name: 'results', refusal: 'READONLY' }) },
    'critical redis-refuses-writes',
  ],

  ['calls that keep expiring', unrun(20, EXPIRED), 'critical dropped-task'],
  ['calls of which half expire', { ...unrun(20, EXPIRED), ...task(GOOD) }, 'warning dropped-task'],
  [
    'a task that expires beside busy ones',
    { ...unrun(20, { ...EXPIRED, name: 'mail' }), ...BUSY },
    'critical dropped-task',
  ],
  ['a few expiries of a busy task', { ...unrun(20, { ...EXPIRED, name: 'pay' }), ...BUSY }, ''],
  ['unnamed calls that expire beside busy tasks', { ...unrun(20, EXPIRED), ...BUSY }, 'warning dropped-task'],
  ['calls that expire briefly', unrun(8, EXPIRED), ''],
  ['expiries that have ended', { ...unrun(20, EXPIRED, 90), ...task(GOOD) }, ''],
  ['one call that Python has discarded', unrun(1, DISCARDED), 'warning dropped-task'],
  ['one call that became a dead letter', unrun(1, { ...DISCARDED, worker: 'a@h' }), ''],
  ['a discarded call long ago', unrun(1, DISCARDED, 901), ''],
  [
    'a discarded call that only another worker has',
    { ...unrun(1, DISCARDED, 9), ...task('.') },
    'warning dropped-task',
  ],
  ['a chord with a discarded part', stranded(60), 'warning hung-chord'],
  ['a chord whose part was discarded long ago', stranded(901), 'info hung-chord'],
  ['revokes and duplicates', unrun(20, { revokeReason: 'duplicate' }), ''],

  ['a death without harm', { deaths: [death(10)] }, ''],
  ['a death', { deaths: [death(10, false)] }, 'warning lost-worker'],
  ['a death long ago', { deaths: [death(3600, false)] }, 'info lost-worker'],
  ['repeated deaths', { deaths: [death(10), death(60), death(200)] }, 'critical crashing-worker'],

  ['slots that wait in get()', { workers: [{ ...IN_GET, status: 'online' }] }, 'warning blocked-worker'],
  ['slots that waited in get() on a stopped worker', { workers: [{ ...IN_GET, status: 'stopped' }] }, ''],
  [
    'a child that its parent blocks',
    { blockedCalls: [{ id: 'a', name: 'save', sinceMs: ago(40), needs: 'unique key' }] },
    'warning blocked-call',
  ],
  ['a clock that is seconds off', { clocks: [{ name: 'a@h', offsetMs: 25_000 }] }, ''],
  [
    'clocks that are minutes off',
    { clocks: ['a', 'b'].map((name) => ({ name, offsetMs: -120_000 })) },
    'warning wrong-clock',
  ],
  ['a job whose end is not stored', { unseenJobs: [{ id: 'a', atMs: ago(20) }] }, 'warning missing-results'],
  [
    'a child whose result is not stored',
    { unstoredResults: [{ id: 'a', name: 'load', parentId: 'b', atMs: ago(20) }] },
    'warning unstored-result',
  ],
  ['a job whose end was not stored long ago', { unseenJobs: [{ id: 'a', atMs: ago(901) }] }, 'info missing-results'],

  ['a dead beat', schedule('stopped', 100, 200, 300), 'critical no-beat'],
  ['a restart of beat', stoppedFor(59), ''],
  ['a beat that does not return', stoppedFor(60), 'warning no-beat'],
  ['a late entry of a beat that has just stopped', stoppedFor(1, 100), 'critical no-beat'],
  ['one beat', periodic(0), ''],
  ['two beats', periodic(0, 70), 'warning duplicated-schedule'],
  ['three beats with a crontab', periodic(0, 0, 0), 'warning duplicated-schedule'],
  ['duplicates long ago', { ...periodic(0, 70), nowMs: ago(-600) }, ''],
  ['a period that was doubled', periodic(0, 300), ''],
  ['two entries of one task', { ...periodic(0, 70), ...schedule('running', null, null) }, ''],
  ['one late entry', schedule('running', 100, null), 'warning overdue-schedule'],
  ['a failed periodic task', { ...schedule('running', null), ...task('', failedAt(590)) }, 'warning failed-schedule'],
  ['a revoked periodic task', { ...schedule('running', null), ...task('', failedAt(590, 'REVOKED')) }, ''],
  ['a later run without events', { ...schedule('running', null), ...task('', failedAt(900)) }, ''],

  ['enough memory', redis({}), ''],
  ['little memory', redis({ used: 95 }), 'warning redis-nearly-full'],
  ['memory at its limit', redis({ used: 99.5 }), 'critical redis-full'],
  [
    'tasks that are held back',
    { ...redis({ used: 90 }), ...queue(['free'], 60, { limited: 100 }) },
    'warning redis-nearly-full',
  ],
  [
    'a full Redis and its effects',
    { ...redis({ refusal: 'OOM', limit: null }), ...queue([], 60), isRecording: false },
    'critical redis-full',
  ],
  ['an eviction policy', redis(EVICTS), 'warning redis-evicts'],
  ['eviction at the limit', redis({ ...EVICTS, used: 100 }), 'critical redis-evicts'],
  ['an undisclosed policy', redis({ eviction: 'unknown' }), 'info unknown'],
  ['missing sources', { failedChecks: ['queues'], isRecording: false }, 'warning unknown, info unknown'],
])('the conditions for %s', (_, symptoms, conditions) => {
  expect(
    derive(symptoms)
      .map(({ severity, kind }) => `${severity} ${kind}`)
      .join(', '),
  ).toBe(conditions);
});

const GROWING = depths(20, 50, 80, 110);

test.each<Case>([
  ['a late entry of redbeat', schedule('running', 100), 'stop all beats, delete that key'],
  ['a stall with free slots', queue(['free'], 60), 'the same priority_steps'],
  ['growth under a limit', queue(['free'], 0, { ...GROWING, queued: 0, limited: 141 }), 'Raise the limit'],
  ["growth under Celery's rate limit", queue(['limited'], 0, { ...GROWING, firstTask: 'pay' }), 'rate_limit of pay'],
  ['a failed check', { failedChecks: ['queues'] }, "the manager's log"],
  ['no recording', { isRecording: false }, 'is 0, raise it'],
])('the next step for %s names what to change', (_, symptoms, step) => {
  expect(derive(symptoms).map(({ next }) => next)).toEqual([expect.stringContaining(step)]);
});

test('a full Redis comes first, then outages by their size, then small matters', () => {
  const small = { withoutEvents: ['b@h'], deaths: [death(10, false)] };
  const all = derive({
    ...small,
    ...task('FFFFF'),
    ...queue(['free'], 60),
    ...redis({ name: 'results', refusal: 'OOM' }),
  });
  expect(all.map(({ kind }) => kind)).toEqual([
    'redis-full',
    'stalled-queue',
    'failing-task',
    'lost-worker',
    'no-events',
  ]);
});

test('failures count from their onset, and only the type of their error is named', () => {
  expect(derive(task(`F${GOOD}${'F'.repeat(40)}`))).toMatchObject([
    {
      sinceMs: ago(120),
      affected: 40,
      summary: 'Task pay fails in 100 % of its recent runs (KeyError), and usually in 5 %',
    },
  ]);
});

test('failures are not counted where the successes beside them are missing', () => {
  const failure = (id: string, atMs: number, ...states: TaskRecord['state'][]): TaskRecord => {
    return {
      id,
      name: 'pay',
      state: 'FAILURE',
      atMs,
      worker: 'a',
      steps: states.map((state) => ({ state, atMs, worker: 'a' })),
    };
  };
  const all = [
    failure('old', 1, 'STARTED', 'FAILURE'),
    failure('new', 6, 'STARTED', 'FAILURE'),
    failure('kept', 7, 'FAILURE'),
    failure('requeued', 6, 'FAILURE', 'STARTED'),
  ];
  expect(runsByName(all, 5, [])).toMatchObject([{ runs: [{ id: 'new' }], latest: [{ atMs: 7, isReported: false }] }]);
});

test.each([
  ['FAILURE', ['failing-task']],
  ['SUCCESS', []],
  ['RESUMED', []],
] as const)('failed runs are a condition only while their tasks need a rerun: %s', (state, kinds) => {
  const steps = (['STARTED', 'FAILURE'] as const).map((each) => ({ state: each, atMs: ago(1), worker: 'a' }));
  const all = Array.from({ length: 20 }, (_, at) => ({
    id: `${at}`,
    name: 'pay',
    state,
    atMs: ago(1),
    worker: 'a',
    steps,
  }));
  expect(derive({ tasks: runsByName(all, 0, []) }).map(({ kind }) => kind)).toEqual(kinds);
});

test('an unregistered task is named by its error', () => {
  expect(derive(unrun(20, { state: 'FAILURE', exception: "NotRegistered('shop.new')" }))).toMatchObject([
    { kind: 'dropped-task', subject: 'shop.new', affected: 20 },
  ]);
});

test.each([
  ['a due time that redbeat has rounded down', 2, 0.5, -0.6, 1],
  ['a run that beat has not reported yet', 60, 74, 0, 1],
  ['a longer period', 60, 4, -70, 0],
  ['a shorter period', 60, 4, -40, 0],
])('pairs of calls are compared with an entry that has %s', (_name, period, last, next, rows) => {
  const { entries, beat } = schedule('running', null).schedule as NonNullable<Symptoms['schedule']>;
  const timed = entries.map((entry) => ({ ...entry, lastRunAt: ago(last), nextRunAt: ago(next) }));
  const arrivals = [3, 3, 2, 2, 1, 1, 0, 0].map((periods) => ago(periods * period + (last % period)));
  expect(derive({ ...task(GOOD, { arrivals }), schedule: { entries: timed, beat } })).toHaveLength(rows);
});

test('a worker that has all hanging calls is named', () => {
  expect(derive(task(GOOD, HUNG))[0]?.summary).toMatch(/1 call on b@h$/u);
});

test("a beat's stop counts from its last report, or else from the first of continuous readings", () => {
  const entry = { name: 'a', task: 'pay', schedule: '', lastRunAt: null, dueAt: null, nextRunAt: null };
  const reports = [{ appName: 'shop', isRunning: false, reportedAt: ago(900), entries: [entry] }];
  const since = (source: EntryOverview['source'], previous?: Symptoms): number => {
    const entries = [{ ...entry, source, isEnabled: true, canRun: true, overdueSeconds: null }];
    return beatStoppedSince({ entries, beat: { state: 'stopped', detail: '' } }, reports, previous, nowMs);
  };
  expect(since('settings')).toBe(ago(900));
  expect(since('redbeat')).toBe(nowMs);
  expect(since('redbeat', { nowMs: ago(20), beatStoppedSinceMs: ago(40) })).toBe(ago(40));
  expect(since('redbeat', { nowMs: ago(600), beatStoppedSinceMs: ago(600) })).toBe(nowMs);
});

test('a queue that stands still names the tasks in its slots, before it advises more slots', () => {
  const rows = [held('pay', 300), held('pay', 60, depths(10, 40, 70, 100))].flatMap(derive);
  expect(rows.map(({ kind }) => kind)).toEqual(['stalled-queue', 'growing-queue']);
  for (const { text } of rows) expect(text).toMatch(/calls of pay hold all slots.*terminate.*only slow, add workers/u);
});

test.each([
  ['mail', 'mails'],
  ['Reports', 'reports'],
  ['high-priority', 'high_priority'],
  ['shard-2', null],
  ['db', null],
  ['video', null],
])('the consumed queue that resembles %s is %s', (name, similar) => {
  expect(similarQueue(name, ['celery', 'mails', 'reports', 'high_priority', 'shard-1', 'io'])).toBe(similar);
});

test('dropped calls name their worker, and only those of a celeriac worker lead to the dead letters', () => {
  const textOf = (worker: string) => derive(unrun(20, { ...DISCARDED, worker }))[0]?.text;
  expect(textOf('a@h')).toMatch(/a@h did not have the task.*requeue its dead letters/u);
  expect(textOf('py@h')).toMatch(/py@h did not have the task(?!.*dead letters).*again as new tasks/u);
});

test("a dead worker's row and its chord's row give the same step for a lost part", () => {
  const steps = (...ids: string[]) =>
    derive({
      deaths: [{ ...death(10), tasks: ids.map((id) => ({ id, state: 'LOST' })) }],
      hungChords: [{ groupId: 'g', sinceMs: ago(10), lostParts: [{ id: 'part', name: null }] }],
    }).map(({ next }) => next?.toLowerCase());
  const step = expect.stringContaining('revoke the lost parts, and send their whole chord again');
  expect(steps('part')).toEqual([step, step]);
  expect(steps('part').join()).not.toContain('run the lost tasks again');
  expect(steps('part', 'other')).toEqual([step, step]);
  expect(steps('part', 'other')[0]).toContain('run the lost tasks again');
});

test("a dead worker's row asks for the resume of a lost job, and not for its rerun", () => {
  const [row] = derive({ deaths: [{ ...death(10), tasks: [{ id: 'job', state: 'LOST', isJob: true }] }] });
  expect(row?.next).toMatch(/^resume or restart the lost jobs\./iu);
});

test.each([
  ['only its last report knows', { source: 'settings', canRun: false }, true],
  ['the app still has', { source: 'settings', canRun: true }, false],
  ['redbeat stores', { source: 'redbeat', canRun: false }, false],
] as const)('the advice for a stopped beat with an entry that %s', (_, facts, mayBeRetired) => {
  const times = { overdueSeconds: null, lastRunAt: ago(600), nextRunAt: nowMs };
  const reported = { name: 'a', task: 'pay', schedule: '', isEnabled: true, ...times };
  const entries: EntryOverview[] = [
    { ...reported, source: 'settings', canRun: false },
    { ...reported, name: 'b', ...facts },
  ];
  const conditions = derive({
    schedule: { entries, beat: { state: 'stopped', detail: '' } },
    beatStoppedSinceMs: ago(60),
  });
  expect(conditions.map(({ next }) => next)).toEqual([
    mayBeRetired ? 'Start beat. If you have removed its periodic tasks, you can then stop it again' : 'Start beat',
  ]);
});

test('tasks that no consumer has get one row for each kind of worker, with the most frequent task first', () => {
  const awaited = [
    { task: 'rare', needed: 'python', count: 2, isExact: true },
    { task: 'new', needed: 'other', count: 1, isExact: false },
    { task: 'common', needed: 'python', count: 7, isExact: true },
  ] as const;
  expect(derive(queue(['unable'], 60, { awaited })).map(({ severity, text }) => `${severity}: ${text}`)).toEqual([
    'critical: In queue "q", 9 tasks wait for a Python worker (7 of common, 2 of rare): ' +
      'no responding worker of the queue can run them. Start one with -Q q',
    'critical: In queue "q", at least 1 task waits for a Python worker or another worker that has this task (1 of new): ' +
      'no responding worker of the queue can run it. Start one with -Q q',
  ]);
});

test('hanging calls count from the oldest, which is linked first', () => {
  const running = [70, 300, 5].map((seconds) => ({ id: `${seconds}`, sinceMs: ago(seconds) }));
  expect(derive(task(GOOD, { running }))).toMatchObject([
    { kind: 'slow-task', sinceMs: ago(300), affected: 2, counts: [{ ids: ['300', '70'] }] },
  ]);
});

test.each([
  ['LOST', 'loses'],
  ['PENDING', 'delays'],
] as const)('dead workers beyond ten share a row, which for %s tasks has the cost "%s"', (state, cost) => {
  const deaths = Array.from({ length: 12 }, (_, at) => ({
    ...death(10 + at, false),
    name: `${at}@h`,
    tasks: [{ id: `${at}`, state }],
  }));
  const conditions = derive({ deaths });
  expect(conditions).toHaveLength(11);
  expect(conditions.filter(({ subject }) => subject === null)).toMatchObject([
    { summary: '2 more workers died', severity: 'warning', cost, affected: 2, sinceMs: ago(21) },
  ]);
});

test('hung chords beyond five share a row, which links one lost part of each', () => {
  const hungChords = Array.from({ length: 7 }, (_, at) => ({
    groupId: `g${at}`,
    sinceMs: ago(at),
    lostParts: ['a', 'b'].map((part) => ({ id: `${part}${at}`, name: null })),
  }));
  const conditions = derive({ hungChords });
  expect(conditions).toHaveLength(6);
  expect(conditions.filter(({ subject }) => subject === null)).toMatchObject([
    { summary: '2 more chords cannot finish', affected: 4, sinceMs: ago(6), counts: [{ ids: ['a5', 'a6'] }] },
  ]);
});

test('only the five latest stranded chords are listed, and the last row says so', () => {
  const strandedChords = [6, 1, 5, 2, 4, 3].flatMap((seconds) =>
    stranded(seconds).strandedChords.map((chord) => ({ ...chord, groupId: `g${seconds}` })),
  );
  const conditions = derive({ strandedChords });
  expect(conditions.map(({ subject }) => subject)).toEqual(['g1', 'g2', 'g3', 'g4', 'g5']);
  expect(conditions.filter(({ summary }) => summary.endsWith('Further chords are not listed'))).toEqual([
    conditions[4],
  ]);
});
