/**
 * The stored state for each outcome, and whether its message is acknowledged or requeued. See the table at the top of
 * settle.ts.
 */
import { describe, expect, test } from '@jest/globals';
import { DisabledBackend, type Backend } from '../../../../src/backend/backend.ts';
import {
  BackendError,
  BrokerConnectionError,
  ConfigError,
  EncodeError,
  RedisReplyError,
} from '../../../../src/errors.ts';
import { Celeriac } from '../../../../src/app/app.ts';
import { EventDispatcher } from '../../../../src/events/dispatcher.ts';
import type { Event } from '../../../../src/events/event.ts';
import { encodeMeta, type ResultRecord } from '../../../../src/protocol/result-meta.ts';
import { lostForGood, type Outcome } from '../../../../src/tasks/outcome/outcome.ts';
import { LimitedSet } from '../../../../src/util/values/limited-set.ts';
import { LamportClock } from '../../../../src/util/values/lamport-clock.ts';
import { followUps } from '../../../../src/worker/canvas/follow-ups.ts';
import type { JobRuns } from '../../../../src/features/jobs/worker/job-runs.ts';
import { Features } from '../../../../src/worker/settling/features.ts';
import { Settlement } from '../../../../src/worker/settling/settle.ts';
import { TaskEvents } from '../../../../src/worker/reporting/task-events.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { makeRequest } from '../requests.ts';
import { Jobs } from '../../../../src/features/jobs/worker/jobs.ts';

const identity = { excType: 'ValueError', excModule: 'builtins', excArgs: ['x'] };
const failure: Outcome = {
  kind: 'failure',
  exception: identity,
  traceback: 'tb',
  isExpected: false,
  runtimeSeconds: 1,
};
const success = (value: unknown): Outcome => ({ kind: 'success', value, runtimeSeconds: 1 });
const retry: Outcome = {
  kind: 'retry',
  plan: { retries: 1, countdownSeconds: 5, eta: null, args: null, kwargs: null, options: {} },
  cause: identity,
  message: 'Retry in 5s',
  traceback: 'tb',
  runtimeSeconds: 1,
};
const lost: Outcome = { kind: 'lost', pid: 62, exitCode: 9, signal: null, suspects: 1 };
const timeout: Outcome = { kind: 'timeout', limitSeconds: 3 };
const rejected = (requeue: boolean): Outcome => ({ kind: 'rejected', reason: 'no', requeue, runtimeSeconds: 1 });
const ignored: Outcome = { kind: 'ignored', runtimeSeconds: 1 };

interface Settled {
  /** The steps in order: stored states, `send`, `ack` and `requeue`. */
  readonly steps: string[];
  readonly records: ResultRecord[];
  readonly lines: string[];
  readonly successful: LimitedSet;
  /** The emitted events, without the fields that all events have. */
  readonly events: Record<string, unknown>[];
}

async function settle(
  outcome: Outcome,
  given: {
    options?: object;
    settings?: Record<string, unknown>;
    store?: (record: ResultRecord) => void;
    sendRetry?: () => Promise<void>;
    body?: { args: unknown[] };
    jobs?: JobRuns;
  } = {},
): Promise<Settled> {
  const steps: string[] = [];
  const records: ResultRecord[] = [];
  const lines: string[] = [];
  const told: Event[] = [];
  const { request } = makeRequest({ options: given.options ?? {}, settings: given.settings ?? {}, ends: steps });
  if (given.body !== undefined) request.body.args.push(...given.body.args);
  const backend = Object.assign(new DisabledBackend(), {
    store: async (record: ResultRecord) => {
      encodeMeta(record);
      given.store?.(record);
      steps.push(record.state);
      records.push(record);
    },
  }) as Backend;
  const successful = new LimitedSet(10, 60, () => 0);
  const features: Jobs[] = [];
  const settlement = new Settlement({
    backend,
    logger: keepingLogger(lines),
    events: new TaskEvents(
      new EventDispatcher({
        sink: { publish: (event) => void told.push(event as Event), idle: async () => undefined },
        hostname: 'node@h',
        clock: new LamportClock(),
      }),
    ),
    ownership: { check: () => true },
    hostname: 'node@h',
    hidesArguments: false,
    maxCrashes: 3,
    stopSignal: new AbortController().signal,
    successful,
    features: new Features(() => features),
    followUps: followUps({
      app: new Celeriac('test'),
      backend,
      runtime: undefined as never,
      logger: keepingLogger(lines),
    }),
    finish: async () => null,
    sendRetry: async () => {
      await given.sendRetry?.();
      steps.push('send');
      return { ...request.headers, retries: 1, eta: '2026-01-01T00:00:05+00:00' };
    },
  });
  if (given.jobs !== undefined)
    features.push(new Jobs({ settlement, backend: { redis: null } } as never, {} as never, undefined, given.jobs));
  await settlement.settle(request, outcome);
  const events = told.map(({ hostname: _h, utcoffset: _u, pid: _p, clock: _c, timestamp: _t, uuid, ...own }) => {
    expect(uuid).toBe('id-1');
    return own;
  });
  return { steps, records, lines, successful, events };
}

const late = { acksLate: true };
const kept = { deadLetterQueue: 'failed' };
const lateNoAck = { acksLate: true, acksOnFailureOrTimeout: false };

test.each<[what: string, outcome: Outcome, options: object, steps: string[]]>([
  ['success, early', success(1), {}, ['SUCCESS']],
  ['success, late', success(1), late, ['SUCCESS', 'ack']],
  ['success, ignored, late', success(1), { ...late, ignoreResult: true }, ['ack']],
  ['failure, early', failure, {}, ['FAILURE']],
  ['failure, late', failure, late, ['FAILURE', 'ack']],
  ['failure, late, not acknowledged: dropped', failure, lateNoAck, ['FAILURE', 'ack']],
  ['failure, ignored', failure, { ignoreResult: true }, []],
  ['failure, ignored, errors stored', failure, { ignoreResult: true, storeErrorsEvenIfIgnored: true }, ['FAILURE']],
  ['failure, early ack, dead-lettered', failure, kept, ['FAILURE', 'deadLetterFailed']],
  ['failure, late ack, dead-lettered', failure, { ...late, ...kept }, ['FAILURE', 'deadLetterFailed']],
  ['rejected without requeue, dead-lettered', rejected(false), { ...late, ...kept }, ['FAILURE', 'deadLetterFailed']],
  ['timeout, dead-lettered', timeout, kept, ['FAILURE', 'deadLetterFailed']],
  ['timeout, late, not acknowledged, not dead-lettered', timeout, { ...lateNoAck, ...kept }, ['FAILURE', 'requeue']],
  ['lost, dead-lettered', lost, kept, ['FAILURE', 'deadLetterFailed']],
  ['retry, not dead-lettered', retry, { ...late, ...kept }, ['RETRY', 'send', 'ack']],
  ['retry, early', retry, {}, ['RETRY', 'send']],
  ['retry, late', retry, late, ['RETRY', 'send', 'ack']],
  ['ignored, late', ignored, late, ['ack']],
  ['rejected, early', rejected(true), {}, []],
  ['rejected without requeue, early ack', rejected(false), {}, ['FAILURE']],
  ['rejected without requeue, late ack', rejected(false), late, ['FAILURE', 'ack']],
  ['rejected with requeue, late ack', rejected(true), late, ['requeue']],
  ['timeout, early', timeout, {}, ['FAILURE']],
  ['timeout, late', timeout, late, ['FAILURE', 'ack']],
  ['timeout, late, not acknowledged', timeout, lateNoAck, ['FAILURE', 'requeue']],
  ['lost, early', lost, { rejectOnWorkerLost: true }, ['FAILURE']],
  ['lost, late', lost, late, ['FAILURE', 'ack']],
  [
    'lost, late, rejectOnWorkerLost',
    lost,
    { ...late, rejectOnWorkerLost: true },
    ['requeue', '{"among":0,"suspects":1,"alone":["62"]}'],
  ],
  ['lost, early, retryOnWorkerLost', lost, { retryOnWorkerLost: true }, ['RETRY', 'send']],
  [
    'lost, late, retryOnWorkerLost',
    lost,
    { ...late, retryOnWorkerLost: true, rejectOnWorkerLost: true },
    ['RETRY', 'send', 'ack'],
  ],
  [
    'lost, late, retryOnWorkerLost, at the last attempt',
    lost,
    { ...late, retryOnWorkerLost: true, rejectOnWorkerLost: true, maxRetries: 0 },
    ['FAILURE', 'ack'],
  ],
  ['lost for good, early, retryOnWorkerLost', lostForGood('gone'), { retryOnWorkerLost: true }, ['FAILURE']],
  [
    'lost for good, late, rejectOnWorkerLost',
    lostForGood('gone'),
    { ...late, rejectOnWorkerLost: true },
    ['FAILURE', 'ack'],
  ],
])(
  "the worker stores the task's state and acknowledges or requeues its message according to the outcome: %s",
  async (_what, outcome, options, steps) => {
    expect((await settle(outcome, { options })).steps).toEqual(steps);
  },
);

/** Matches the Celery 5.6.3 recordings in scenarios.jsonl, except for the exceptions of terminated runs. */
test.each<[what: string, outcome: Outcome, options: object, events: object[]]>([
  ['success', success(3), {}, [{ type: 'task-succeeded', result: '3', runtime: 1 }]],
  [
    'success with a truncated result',
    success('one two'),
    { resultreprMaxsize: 5 },
    [{ type: 'task-succeeded', result: "'one...'", runtime: 1 }],
  ],
  ['failure', failure, {}, [{ type: 'task-failed', exception: "ValueError('x')", traceback: 'tb' }]],
  [
    'failure, late, not acknowledged',
    failure,
    lateNoAck,
    [
      { type: 'task-rejected', requeue: false },
      { type: 'task-failed', exception: "ValueError('x')", traceback: 'tb' },
    ],
  ],
  [
    // The order matters: monitors show the last event, and the next attempt is still waiting.
    'retry',
    retry,
    {},
    [
      expect.objectContaining({ type: 'task-received', retries: 1, eta: '2026-01-01T00:00:05+00:00' }),
      { type: 'task-retried', exception: "ValueError('x')", traceback: 'tb' },
    ],
  ],
  [
    'retry without a cause',
    { ...retry, cause: null },
    {},
    [expect.objectContaining({ type: 'task-received' }), { type: 'task-retried', exception: 'None', traceback: 'tb' }],
  ],
  ['ignored', ignored, late, []],
  ['rejected, early', rejected(true), {}, []],
  [
    'rejected without requeue, late ack',
    rejected(false),
    late,
    [
      { type: 'task-failed', exception: 'reject requeue=False: no', traceback: 'reject requeue=False: no' },
      { type: 'task-rejected', requeue: false },
    ],
  ],
  ['rejected with requeue, late ack', rejected(true), late, [{ type: 'task-rejected', requeue: true }]],
  [
    'timeout',
    timeout,
    {},
    [{ type: 'task-failed', exception: 'TimeLimitExceeded(3)', traceback: 'TimeLimitExceeded(3)' }],
  ],
  ['timeout, late ack, requeued', timeout, lateNoAck, [{ type: 'task-rejected', requeue: true }]],
  [
    'lost, retried',
    lost,
    { retryOnWorkerLost: true },
    [
      expect.objectContaining({ type: 'task-received' }),
      {
        type: 'task-retried',
        exception: "WorkerLostError('Worker exited prematurely: exitcode 9 Job: 62.')",
        traceback: '',
      },
    ],
  ],
  ['lost, requeued', lost, { ...late, rejectOnWorkerLost: true }, [{ type: 'task-rejected', requeue: true }]],
  [
    'terminated',
    { kind: 'revoked', reason: 'terminated', signum: 15 },
    {},
    [{ type: 'task-revoked', terminated: true, signum: 15, expired: false }],
  ],
  ['a task with sendEvents: false', success(3), { sendEvents: false }, []],
])('the worker emits the expected events for %s', async (_what, outcome, options, events) => {
  expect((await settle(outcome, { options })).events).toEqual(events);
});

test.each<[settings: Record<string, unknown>, failed: string, timedOut: string]>([
  [{ task_acks_on_failure_or_timeout: false }, 'ack', 'requeue'],
  [{ task_acks_on_failure_or_timeout: false, task_acks_on_timeout: true }, 'ack', 'ack'],
  [{ task_acks_on_timeout: false }, 'ack', 'requeue'],
])(
  'the settings %j control the acknowledgement of failures and timeouts separately',
  async (settings, failed, timedOut) => {
    const all = { task_acks_late: true, ...settings };
    expect((await settle(failure, { settings: all })).steps.at(-1)).toBe(failed);
    expect((await settle(timeout, { settings: all })).steps.at(-1)).toBe(timedOut);
  },
);

test('a lost task whose retry cannot be sent is requeued if its options allow that, and fails otherwise', async () => {
  const sendRetry = async (): Promise<never> => {
    throw new BrokerConnectionError('away');
  };
  const options = { retryOnWorkerLost: true, rejectOnWorkerLost: true, acksLate: true };
  expect((await settle(lost, { options, sendRetry })).steps.slice(0, 2)).toEqual(['RETRY', 'requeue']);
  expect((await settle(lost, { options: { retryOnWorkerLost: true }, sendRetry })).steps).toEqual(['RETRY', 'FAILURE']);
});

describe('the stored result', () => {
  test("of a lost process is a WorkerLostError with Celery's message", async () => {
    const { records } = await settle(lost);
    expect(records[0]?.result).toEqual({
      exc_type: 'WorkerLostError',
      exc_message: ['Worker exited prematurely: exitcode 9 Job: 62.'],
      exc_module: 'billiard.exceptions',
    });
  });

  test('of a retry contains the cause, and lists the retry itself as the last child', async () => {
    const { records } = await settle({ ...retry, children: [[['c', null], null]] });
    expect(records[0]).toMatchObject({
      result: { exc_type: 'ValueError' },
      children: [
        [['c', null], null],
        [['id-1', null], null],
      ],
    });
  });
});

describe('a result that cannot be stored', () => {
  test.each<[string, unknown]>([
    ['a function', () => 1],
    ['a cycle', [0].map((_item, _i, list) => list)],
    ['a promise', Promise.resolve(1)],
  ])('because it is %s fails the task with EncodeError, which is logged once', async (_what, value) => {
    if (Array.isArray(value)) value.push(value);
    const { steps, records, lines } = await settle(success(value), { options: late });
    expect(steps).toEqual(['FAILURE', 'ack']);
    expect(records[0]?.result).toMatchObject({ exc_type: 'EncodeError', exc_module: 'kombu.exceptions' });
    expect(lines).toEqual([expect.stringMatching(/^ERROR Task t\.t\[id-1\] raised unexpected: EncodeError/)]);
  });

  test('because of a permanent Redis error fails the task with BackendError', async () => {
    const { records } = await settle(success(1), {
      store: ({ state }) => {
        if (state === 'SUCCESS') throw new BackendError('result of 600 MB: too large');
      },
    });
    expect(records[0]?.result).toMatchObject({
      exc_type: 'BackendError',
      exc_message: ['result of 600 MB: too large'],
    });
  });

  test('is logged as critical and its message kept as a dead letter, if the failure cannot be stored either', async () => {
    const { steps, lines } = await settle(success(1), {
      options: late,
      store: () => {
        throw new BackendError('NOPERM');
      },
    });
    expect(steps).toEqual(['quarantine']);
    expect(lines[0]).toMatch(/^CRITICAL Task t\.t\[id-1\] INTERNAL ERROR: BackendError\('NOPERM'\)/);
  });
});

test.each<[string, Outcome, object, string[]]>([
  ['a failure', failure, late, ['quarantine']],
  ['a timeout', timeout, late, ['quarantine']],
  ['a lost process', lost, late, ['quarantine']],
  ['a rejection', rejected(false), late, ['quarantine']],
  ['a failure with a dead-letter queue', failure, { ...late, deadLetterQueue: 'failed' }, ['deadLetterFailed']],
  ['a retry', retry, late, ['send', 'ack']],
  ['a success that was acknowledged early', success(1), {}, []],
])('if %s cannot be stored, its message is kept unless a retry was sent', async (_what, outcome, options, steps) => {
  const store = (): never => {
    throw new BackendError('ERR no');
  };
  expect((await settle(outcome, { options, store })).steps).toEqual(steps);
});

test("a job's retry is sent even if its state cannot be stored, as in a long outage", async () => {
  const jobs = {
    isRunning: () => true,
    store: (...[, , write]: Parameters<JobRuns['store']>) => write?.(),
    forget: () => undefined,
  } as unknown as JobRuns;
  const store = (): never => {
    throw new BackendError('too much waits');
  };
  expect((await settle(retry, { jobs, store })).steps).toEqual(['send']);
});

describe('a retry that cannot be sent', () => {
  const refuse = (error: Error) => () => Promise.reject(error);

  test.each([new EncodeError('a function'), new ConfigError('no such queue')])(
    'because of a permanent error (%s) fails the task',
    async (error) => {
      const { steps, records } = await settle(retry, { options: late, sendRetry: refuse(error) });
      expect(steps).toEqual(['RETRY', 'FAILURE', 'ack']);
      expect(records[1]?.result).toMatchObject({ exc_type: error.name });
    },
  );

  test('because of a temporary error requeues the message of an acksLate task', async () => {
    const error = new BrokerConnectionError('away');
    const { steps, lines } = await settle(retry, { options: late, sendRetry: refuse(error) });
    expect(steps).toEqual(['RETRY', 'requeue']);
    expect(lines).toEqual([expect.stringMatching(/was requeued: its retry could not be sent: BrokerConnectionError/)]);
  });

  test('fails the task if its message cannot be requeued', async () => {
    const error = new RedisReplyError('WRONGTYPE', 'WRONGTYPE ...');
    expect((await settle(retry, { sendRetry: refuse(error) })).steps).toEqual(['RETRY', 'FAILURE']);
  });
});

test('the extended result of a failure stores unserializable arguments as their repr', async () => {
  const { records } = await settle(failure, {
    settings: { result_extended: true },
    body: { args: [1, (): number => 1] },
  });
  expect(records[0]?.extended).toMatchObject({ name: 't.t', args: expect.stringMatching(/^\[1, <function/) });
});

test('successful task ids are remembered only with acksLate and worker_deduplicate_successful_tasks', async () => {
  const settings = { worker_deduplicate_successful_tasks: true };
  expect((await settle(success(1), { settings, options: late })).successful.has('id-1')).toBe(true);
  expect((await settle(success(1), { settings })).successful.size).toBe(0);
  expect((await settle(success(1), { options: late })).successful.size).toBe(0);
  expect((await settle(failure, { settings, options: late })).successful.size).toBe(0);
});

test.each([
  ['shelved', 'Task t.t[id-1] paused', []],
  ['cancelled', 'Discarding revoked task: t.t[id-1]', ['task-revoked']],
  ['resumed', 'Task t.t[id-1] continues under another id', []],
])('the worker logs the final state of a job that pauses: %s', async (hold, sentence, types) => {
  const jobs = { isRunning: () => true, shelve: async () => hold, forget: () => undefined } as unknown as JobRuns;
  const outcome: Outcome = { kind: 'paused', progress: null, runtimeSeconds: 1 };
  const { steps, lines, events } = await settle(outcome, { options: late, jobs });
  expect([steps, lines]).toEqual([['ack'], [`INFO ${sentence}`]]);
  expect(events.map(({ type }) => type)).toEqual(types);
});
