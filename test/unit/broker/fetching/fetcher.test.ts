/**
 * The fetcher notices changes that happen during a Redis call before it waits again. The clock advances only when a
 * test says so.
 */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { NO_MEMBER } from '../../../../src/broker/fetching/scripts.ts';
import { ParkedBodies } from '../../../../src/broker/holding/parked-bodies.ts';
import type { Unacked } from '../../../../src/broker/holding/unacked.ts';
import { RedisReplyError } from '../../../../src/errors.ts';
import { envelope } from '../../../support/channel.ts';
import { FetcherRig, NOTHING_DUE, NOTHING_TAKEN, requestOf } from '../waits.ts';

let rig: FetcherRig;
beforeEach(() => {
  rig = new FetcherRig();
});
afterEach(() => rig.destroy());

/** Fills the only slot, and returns the fetcher's next call, which prefetches. */
async function lookAhead(): ReturnType<FetcherRig['next']> {
  (await rig.next('take-due')).answer(NOTHING_DUE);
  const first = await rig.next('take');
  rig.demand = { free: 0, room: 3, ahead: 0 };
  first.answer(FetcherRig.taken());
  return rig.next('take');
}

test('a slot that becomes free during a fetch is filled immediately', async () => {
  const ahead = await lookAhead();
  expect(requestOf(ahead)).toMatchObject({ free: 0, room: 3, ahead: 0 });
  rig.demand = { free: 1, room: 3, ahead: 0 };
  rig.fetcher.demandChanged();
  ahead.answer(NOTHING_TAKEN);
  expect(requestOf(await rig.next('take')).free).toBe(1);
});

test('a slot that becomes free during a fetch is filled even without a demandChanged() call', async () => {
  const ahead = await lookAhead();
  rig.demand = { free: 1, room: 3, ahead: 0 };
  ahead.answer(NOTHING_TAKEN);
  expect(requestOf(await rig.next('take')).free).toBe(1);
});

test('prefetch capacity that grows during a fetch is used immediately', async () => {
  const ahead = await lookAhead();
  rig.demand = { free: 0, room: 4, ahead: 0 };
  ahead.answer(NOTHING_TAKEN);
  expect(requestOf(await rig.next('take')).room).toBe(4);
});

test('a slot that becomes free during a poll for tasks that wait for a limit is filled immediately', async () => {
  (await rig.next('take-due')).answer(NOTHING_DUE);
  const first = await rig.next('take');
  rig.demand = { free: 0, room: 0, ahead: 0 };
  rig.limited = 'limited';
  rig.startsAt = 0;
  first.answer(FetcherRig.taken());
  const start = await rig.next('start');
  rig.demand = { free: 1, room: 0, ahead: 0 };
  rig.fetcher.demandChanged();
  start.answer([]);
  await rig.next('take');
});

test('the fetcher stops its blocking pops while the slot is in use, and resumes when it is free', async () => {
  (await rig.next('take-due')).answer(NOTHING_DUE);
  (await rig.next('take')).answer(NOTHING_TAKEN);
  const pop = await rig.next('BLMOVE');
  // A broadcast took the slot, without a fetch.
  rig.demand = { free: 0, room: 0, ahead: 0 };
  pop.answer(null);
  await expect(rig.next('BLMOVE')).rejects.toThrow('the fetcher waits');
  rig.demand = { free: 1, room: 0, ahead: 0 };
  rig.fetcher.demandChanged();
  (await rig.next('BLMOVE')).answer('a message');
  expect(requestOf(await rig.next('take')).free).toBe(1);
});

/** The fetcher waits with a blocking pop. */
async function popping(): ReturnType<FetcherRig['next']> {
  (await rig.next('take-due')).answer(NOTHING_DUE);
  (await rig.next('take')).answer(NOTHING_TAKEN);
  return rig.next('BLMOVE');
}

test.each([0, 1])('no fetch follows an idle wait whose timer fires %d ms before the next poll', async (earlyMs) => {
  await popping();
  // The first wait is shorter, because the connection was not open yet.
  jest.advanceTimersToNextTimer();
  await expect(rig.next('take')).rejects.toThrow('the fetcher waits');
  jest.setSystemTime(Date.now() - earlyMs);
  jest.advanceTimersToNextTimer();
  (await rig.next('take-due')).answer(NOTHING_DUE);
  await expect(rig.next('take')).rejects.toThrow('the fetcher waits');
});

test.each([false, true])(
  'a message from a blocking pop is delivered immediately, and a fetch follows if more are queued: %s',
  async (isMore) => {
    const pop = await popping();
    rig.demand = { free: 2, room: 0, ahead: 0 };
    pop.answer(envelope());
    const claim = await rig.next('claim');
    expect(rig.deliveries).toHaveLength(1);
    claim.answer(isMore);
    await rig.next(isMore ? 'take' : 'BLMOVE');
  },
);

test.each([
  ['claim', 'free', 'limited', 'py.only'],
  ['take', 'limited', 'limited', 'py.only'],
  ['take', 'py.only', 'limited', 'py.only'],
])(
  'the fetcher makes a %s call after popping task %s, if task %s has a limit and task %s is left to other workers',
  async (call, task, limited, theirs) => {
    const pop = await popping();
    rig.limited = limited;
    rig.skippedTasks.add('celery', theirs);
    pop.answer(envelope({ headers: { task, id: '1' } }));
    await rig.next(call);
    expect(rig.deliveries).toHaveLength(call === 'claim' ? 1 : 0);
  },
);

test('a late reply to a blocking pop delivers nothing if the popped message has been requeued meanwhile', async () => {
  const pop = await popping();
  rig.fetcher.recheck();
  (await rig.next('take')).answer(NOTHING_TAKEN);
  pop.answer(envelope());
  await rig.next('take');
  expect(rig.deliveries).toEqual([]);
});

test('the fetcher wakes for a message that is delayed during its check for due messages', async () => {
  const due = await rig.next('take-due');
  const inTheAnswer = Date.now() + 4000;
  rig.fetcher.wakeAt((Date.now() + 2) / 1000);
  due.answer([[], String((inTheAnswer - Date.now()) / 1000)]);
  (await rig.next('take')).answer(NOTHING_TAKEN);
  // The message is due shortly, so the fetcher checks again instead of blocking.
  await rig.next('take');
});

test("a reconnect ends the fetcher's backoff after an error", async () => {
  (await rig.next('take-due')).refuse(new Error('LOADING'));
  await expect(rig.next('take-due')).rejects.toThrow('the fetcher waits');
  rig.fetcher.wake();
  await rig.next('take-due');
});

test('an idle worker polls for delayed messages each second while any exist, and does not poll watched lists', async () => {
  const looksAfter = async (ms: number, answer: unknown): Promise<void> => {
    await jest.advanceTimersByTimeAsync(ms - 100);
    await expect(rig.next('take-due')).rejects.toThrow('the fetcher waits');
    await jest.advanceTimersByTimeAsync(100);
    (await rig.next('take-due')).answer(answer);
    await expect(rig.next('take')).rejects.toThrow('the fetcher waits');
  };
  await popping();
  await looksAfter(2000, NOTHING_DUE);
  await looksAfter(2000, [[], '3600']);
  await looksAfter(1000, NOTHING_DUE);
  await looksAfter(1000, NOTHING_DUE);
  rig.fetcher.wake();
  await rig.next('take');
});

test('a blocking pop times out after about five seconds when idle, and about one second after a message', async () => {
  const quiet = await popping();
  expect(Number(quiet.args.at(-1))).toBeGreaterThanOrEqual(4.5);
  expect(Number(quiet.args.at(-1))).toBeLessThanOrEqual(5.5);
  rig.demand = { free: 2, room: 0, ahead: 0 };
  quiet.answer(envelope());
  (await rig.next('claim')).answer(false);
  expect(Number((await rig.next('BLMOVE')).args.at(-1))).toBeLessThanOrEqual(1.5);
});

test('a refusal that arrives after a rejoin is reported for the former id, not for the new one', async () => {
  (await rig.next('take-due')).answer(NOTHING_DUE);
  const take = await rig.next('take');
  rig.fetcher.rejoined({
    instance: 'new',
    bodies: new ParkedBodies(),
    reveal: () => Promise.resolve(),
  } as unknown as Unacked);
  take.refuse(new RedisReplyError(NO_MEMBER, 'not registered'));
  await new Promise((resolve) => setImmediate(resolve));
  expect(rig.lostInstances).toEqual(['i']);
});
