import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RedisReplyError } from '../../../../../src/errors.ts';
import type { StoredJob } from '../../../../../src/features/jobs/store/access/store.ts';
import { NEW_JOB } from '../../../../../src/features/jobs/store/access/known-job.ts';
import { ANY_CARRIER, type Runner } from '../../../../../src/features/jobs/store/access/transition-scripts.ts';
import type {
  EndResult,
  JobEnding,
  JobStart,
  StartResult,
} from '../../../../../src/features/jobs/store/access/transitions.ts';
import { STANDARD_KEYS } from '../../../../../src/features/jobs/store/format/keys.ts';
import { JobGate, type JobGatePorts } from '../../../../../src/features/jobs/worker/job-gate.ts';
import { JobRuns } from '../../../../../src/features/jobs/worker/job-runs.ts';
import { onCleanup } from '../../../../support/cleanup.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { makeRequest } from '../../../worker/requests.ts';

const NOTHING: StoredJob = { id: '', meta: null, record: null, isFlagged: false, further: null, problems: [] };

const started = (result: StartResult): JobStart => ({ result, known: NEW_JOB, problems: [] });

/** Returns a gate with an empty job store. `store` overrides its methods, and `otherPorts` the gate's other ports. */
function gateOn(
  { transitions, ...store }: Record<string, object>,
  instance = (): string => 'i',
  lines: string[] = [],
  otherPorts: object = {},
): JobGate & { readonly runs: JobRuns } {
  const empty = {
    redis: { isReady: true },
    setRecord: async () => undefined,
    transitions: {
      read: async () => ({ stored: NOTHING, known: NEW_JOB }),
      start: async () => started('started'),
      ...transitions,
    },
  };
  const { signal } = new AbortController();
  const succession = { of: async () => ({ kind: 'starts', continues: [] }) };
  const ports = {
    store: { ...empty, ...store },
    succession,
    copies: { needsVerdict: () => false, expectedCarrier: () => '' },
    instance,
    ownership: { isCertain: () => true },
    isRedisFull: () => false,
    callOf: () => 'call',
    nodename: 'node@h',
    startedRecord: () => null,
    storeStarted: () => undefined,
    logger: keepingLogger(lines),
    signal,
    ...otherPorts,
  };
  const runs = new JobRuns(ports as unknown as JobGatePorts);
  return Object.assign(new JobGate(ports as unknown as JobGatePorts, runs), { runs });
}

test('a worker that rejoins writes its new instance id to its acknowledged jobs, but not to acksLate jobs', async () => {
  const told: [id: string, instance: string | undefined][] = [];
  const setRecord = async (id: string, fields: { readonly instance?: string }): Promise<void> => {
    told.push([id, fields.instance]);
  };
  let instance = 'old';
  const gate = gateOn({ setRecord }, () => instance);
  for (const [id, acksLate] of [
    ['early', false],
    ['late', true],
  ] as const) {
    const { request } = makeRequest({ message: { id }, options: { acksLate } });
    expect(await gate.mayStart(request)).toBe(true);
  }
  told.length = 0;
  instance = 'new';
  await gate.runs.rejoined();
  expect(told).toEqual([['early', 'new']]);
});

test('a job whose worker has died just after shelving it is not failed as lost', async () => {
  const readOne = async () => ({ ...NOTHING, record: { shelvedAt: 'then', resumedAs: null } });
  expect(await gateOn({ readOne }).runs.adopt(makeRequest().request)).toBe(false);
});

test('a job does not start if it was resumed elsewhere between the check and the start', async () => {
  const { request, ends } = makeRequest({ options: { acksLate: true } });
  expect(await gateOn({ transitions: { start: async () => started('resumed') } }).mayStart(request)).toBe(false);
  expect(ends).toEqual(['ack']);
});

test("a worker retries a job's start that Redis denies with NOPERM, and then starts the job", async () => {
  const refusal = new RedisReplyError('NOPERM', 'NOPERM ...');
  let starts = 0;
  const transitions = {
    start: () => ((starts += 1) === 1 ? Promise.reject(refusal) : Promise.resolve(started('started'))),
    read: () => Promise.reject(refusal),
  };
  expect(await gateOn({ transitions }).mayStart(makeRequest().request)).toBe(true);
  expect(starts).toBe(2);
});

test("a job's start is not sent while Redis is disconnected, but after a read has been answered", async () => {
  const redis = { isReady: false };
  const calls: string[] = [];
  const read = async (): Promise<object> => {
    calls.push(redis.isReady ? 'read' : 'read while disconnected');
    redis.isReady = true;
    return { stored: NOTHING, known: NEW_JOB };
  };
  const start = async (): Promise<JobStart> => {
    calls.push(redis.isReady ? 'start' : 'start while disconnected');
    return started('started');
  };
  expect(await gateOn({ redis, transitions: { read, start } }).mayStart(makeRequest().request)).toBe(true);
  expect(calls).toEqual(['read while disconnected', 'start']);
});

test('a start that cannot be withdrawn in Redis is logged, and does not stop the worker', async () => {
  const lines: string[] = [];
  const clearWorker = (): Promise<never> => Promise.reject(new RedisReplyError('NOPERM', 'NOPERM ...'));
  await gateOn({ clearWorker }, undefined, lines).runs.withdraw(makeRequest({ message: { id: 'j1' } }).request);
  expect(lines).toEqual(['ERROR Job j1: its state could not be recorded']);
});

test("a retry's start that arrives after a takeover does not take the job from its new worker", async () => {
  let [carrier, isOwner] = ['first attempt', true];
  const transitions = {
    read: async () => ({ stored: NOTHING, known: { ...NEW_JOB, carrier } }),
    start: async (_id: string, _known: object, _message: object, runnerOf: () => Runner): Promise<JobStart> => {
      const expected = runnerOf().carrying?.expected ?? ANY_CARRIER;
      // The command is held up until the lease has expired, and another worker has started the job.
      [carrier, isOwner] = ['new worker', false];
      if (expected !== ANY_CARRIER && expected !== carrier) return started('taken');
      carrier = 'old worker';
      return started('started');
    },
    register: async (_id: string, known: object) => known,
  };
  // The first arrival starts the pruning of old jobs.
  const pruning = { keys: STANDARD_KEYS, redis: { isReady: true, command: async () => null } };
  const stop = new AbortController();
  onCleanup(() => stop.abort());
  const gate = gateOn({ transitions, ...pruning }, undefined, [], {
    signal: stop.signal,
    upkeep: { brokerId: 'broker' },
    // A retry is never a copy, so only the read says which carrier to expect.
    copies: { needsVerdict: () => false, expectedCarrier: () => ANY_CARRIER },
    ownership: { isCertain: () => isOwner, check: () => isOwner },
  });
  const { request } = makeRequest({ message: { retries: 1 }, options: { acksLate: true } });
  expect(await gate.arrive(request, true)).toBe(true);
  expect([await gate.mayStart(request), carrier]).toEqual([false, 'new worker']);
});

// A caller that sees the result may send the next call at once. Without the mark, that call would be dropped as a copy.
test.each(['SUCCESS', 'FAILURE'])(
  "a %s that the job's end cannot store is stored only once Redis has confirmed the end mark",
  async (state) => {
    const [confirmed, events] = [Promise.withResolvers<unknown>(), [] as string[]];
    const end = async (_id: string, { outcome }: JobEnding): Promise<EndResult> => {
      await confirmed.promise;
      events.push(outcome === undefined ? 'end' : 'mark');
      return 'unstored';
    };
    const backend = {
      fetch: async () => ({ status: 'PENDING' }),
      metas: { writer: () => ({ flushed: () => undefined }) },
    };
    const ports = { backend, encode: () => ({}), endEvents: { ended: () => undefined } };
    const gate = gateOn({ transitions: { end } }, undefined, [], ports);
    const { request } = makeRequest({ options: { acksLate: true } });
    expect(await gate.mayStart(request)).toBe(true);
    const storing = gate.runs.store(request, { taskId: request.id, state, result: null, traceback: null }, async () => {
      events.push('result');
    });
    await nextTurn();
    confirmed.resolve(undefined);
    await storing;
    expect(events).toEqual(['mark', 'result', 'end']);
  },
);
