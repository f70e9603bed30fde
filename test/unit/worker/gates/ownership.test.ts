import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { Outcome } from '../../../../src/tasks/outcome/outcome.ts';
import { Ownership, type OwnershipPorts } from '../../../../src/worker/gates/ownership.ts';
import { endHold } from '../../../../src/worker/settling/end-hold.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { makeRequest } from '../requests.ts';

const SUCCESS = { kind: 'success' } as Outcome;
const FAILURE = { kind: 'failure' } as Outcome;

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

const lateRequest = () => makeRequest({ options: { acksLate: true } });
const aSecond = (): Promise<void> => jest.advanceTimersByTimeAsync(1000);

function setUp() {
  const facts = { isOverdue: false, hasLost: false, isBroadcast: false, isJob: true };
  const stopping = new AbortController();
  const command = jest.fn((_name: string): Promise<unknown> => Promise.resolve('PONG'));
  // It never ends, as in an outage.
  const requeue = jest.fn((_deliveries: unknown) => Promise.withResolvers<number>().promise);
  const channel = {
    membership: facts,
    hasLost: () => facts.hasLost,
    isBroadcast: () => facts.isBroadcast,
    redis: { command },
    requeue,
  };
  const ownership = new Ownership({
    channel,
    features: { trackerOf: () => (facts.isJob ? {} : undefined) },
    background: { run: () => undefined },
    logger: keepingLogger(),
    signal: stopping.signal,
  } as unknown as OwnershipPorts);
  return { ownership, facts, stopping, command, requeue, ...lateRequest() };
}

describe('a request that has not started', () => {
  test('goes on without a wait or a command while the lease is valid', () => {
    const { ownership, request, command } = setUp();
    expect(ownership.check(request)).toBe(true);
    expect(command).not.toHaveBeenCalled();
  });

  test('waits for an overdue lease, and is not overtaken by one that arrives just after the renewal', async () => {
    const { ownership, facts } = setUp();
    const passed: string[] = [];
    const check = async (label: string): Promise<void> => {
      if (await ownership.check(lateRequest().request)) passed.push(label);
    };
    facts.isOverdue = true;
    const checks = [check('first'), check('second')];
    await aSecond();
    expect(passed).toEqual([]);
    facts.isOverdue = false;
    await Promise.all([...checks, check('third'), aSecond()]);
    expect(passed).toEqual(['first', 'second', 'third']);
  });

  test('is given up if its message turns out to be recovered', async () => {
    const { ownership, facts, request, ends } = setUp();
    facts.isOverdue = true;
    const checking = ownership.check(request);
    Object.assign(facts, { isOverdue: false, hasLost: true });
    await aSecond();
    expect([await checking, ends]).toEqual([false, ['requeue']]);
  });

  test('is requeued without a wait for Redis if the overdue worker stops', async () => {
    const { ownership, facts, stopping, request, requeue } = setUp();
    facts.isOverdue = true;
    const checking = ownership.check(request);
    stopping.abort();
    expect(await checking).toBe(false);
    expect(requeue).toHaveBeenCalledWith([request.delivery]);
  });

  test('goes on at once if it is a broadcast, which no other worker can recover', () => {
    const { ownership, facts, request } = setUp();
    Object.assign(facts, { isOverdue: true, hasLost: true, isBroadcast: true });
    expect(ownership.check(request)).toBe(true);
  });
});

describe('an outcome', () => {
  test('needs no wait and no command if it is a success under a valid lease', () => {
    const { ownership, request, command } = setUp();
    expect(ownership.beforeOutcome(request, SUCCESS)).toBeUndefined();
    expect(command).not.toHaveBeenCalled();
  });

  test.each([
    ['stored if the lease is renewed', false],
    ['dropped if the message was recovered', true],
  ])('of an overdue worker is %s', async (_, hasLost) => {
    const { ownership, facts, request } = setUp();
    facts.isOverdue = true;
    const checking = ownership.beforeOutcome(request, SUCCESS);
    await aSecond();
    Object.assign(facts, { isOverdue: false, hasLost });
    await Promise.all([checking, aSecond()]);
    expect(request.isFenced).toBe(hasLost);
  });

  test('that is a failure waits for the broker under a valid lease, and is dropped after a takeover', async () => {
    const { ownership, facts, request, command } = setUp();
    const reply = Promise.withResolvers<unknown>();
    command.mockReturnValue(reply.promise);
    const checking = ownership.beforeOutcome(request, FAILURE);
    await aSecond();
    facts.hasLost = true;
    reply.resolve('PONG');
    await checking;
    expect(request.isFenced).toBe(true);
  });

  test('of a task that is no job is checked only if the run has used steps', async () => {
    const { ownership, facts, request } = setUp();
    Object.assign(facts, { isJob: false, hasLost: true });
    expect(ownership.beforeOutcome(request, FAILURE)).toBeUndefined();
    request.hasUsedFence = true;
    await ownership.beforeOutcome(request, FAILURE);
    expect(request.isFenced).toBe(true);
  });

  test('of a job that was acknowledged early is always stored', () => {
    const { ownership, facts } = setUp();
    Object.assign(facts, { isOverdue: true, hasLost: true });
    expect(ownership.beforeOutcome(makeRequest().request, FAILURE)).toBeUndefined();
  });
});

test.each([
  ['a fenced run sends no', true, 0],
  ['any other run sends a', false, 1],
])('%s task-rejected event when its message is requeued', async (_, isFenced, count) => {
  const { request, ends } = lateRequest();
  const rejected = jest.fn();
  request.isFenced = isFenced;
  await endHold(request, 'requeue', { events: { rejected } } as never);
  expect([rejected.mock.calls.length, ends]).toEqual([count, ['requeue']]);
});
