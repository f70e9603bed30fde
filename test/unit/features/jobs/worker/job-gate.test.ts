import { expect, test } from '@jest/globals';
import { RedisReplyError } from '../../../../../src/errors.ts';
import type { StoredJob } from '../../../../../src/features/jobs/store/store.ts';
import { JobGate, type JobGatePorts } from '../../../../../src/features/jobs/worker/job-gate.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { makeRequest } from '../../../worker/requests.ts';

const NOTHING: StoredJob = { id: '', meta: null, record: null, isFlagged: false, further: null, problems: [] };

/** Returns a gate with an empty job store. `store` overrides its methods. */
function gateOn(store: object, instance = (): string => 'i'): JobGate {
  const empty = {
    readOne: async () => NOTHING,
    setRecord: async () => undefined,
    start: async () => 'started',
    storeMessage: async () => undefined,
    changeMeta: async (_id: string, change: (meta: object) => unknown) => change({}) !== undefined,
    index: { put: async () => undefined, drop: async () => undefined },
  };
  const { signal } = new AbortController();
  const succession = { of: async () => ({ kind: 'starts', continues: [] }) };
  const ports = {
    store: { ...empty, ...store },
    succession,
    instance,
    isRedisFull: () => false,
    callOf: () => 'call',
    nodename: 'node@h',
    logger: keepingLogger(),
    signal,
  };
  return new JobGate(ports as unknown as JobGatePorts);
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
  await gate.rejoined();
  expect(told).toEqual([['early', 'new']]);
});

test('a job does not start if it was resumed elsewhere between the check and the start', async () => {
  const { request, ends } = makeRequest({ options: { acksLate: true } });
  expect(await gateOn({ start: async () => 'copy' }).mayStart(request)).toBe(false);
  expect(ends).toEqual(['ack']);
});

test("a worker retries a job's pre-run read that Redis denies with NOPERM, and then starts the job", async () => {
  const answers = [new RedisReplyError('NOPERM', 'NOPERM ...')];
  const gate = gateOn({
    readOne: async () => {
      const refusal = answers.pop();
      if (refusal !== undefined) throw refusal;
      return NOTHING;
    },
  });
  expect(await gate.mayStart(makeRequest().request)).toBe(true);
});
