import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { resolveConfig } from '../../../../src/config/config.ts';
import { newChildId } from '../../../../src/protocol/child-ids.ts';
import { Lending, type LendingPorts } from '../../../../src/worker/consumer/lending.ts';
import type { Request } from '../../../../src/worker/request/request.ts';
import { WorkerState } from '../../../../src/worker/request/state.ts';
import { makeRequest } from '../requests.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

/** A worker with one slot. */
function rig(ports: Partial<LendingPorts> = {}) {
  const state = new WorkerState(resolveConfig({}));
  const lending = new Lending({
    state,
    hasFreeSlot: () => state.active.size === state.lenders.size,
    isAllowed: () => true,
    isBusy: () => false,
    hasMemory: () => true,
    changed: () => undefined,
    ...ports,
  });
  const start = (): Request => {
    const { request } = makeRequest({ options: { acksLate: true } });
    request.startedAt = Date.now() / 1000;
    request.advance('run');
    state.active.add(request);
    return request;
  };
  return { state, lending, start };
}

test.each([
  [1000, false],
  [5000, true],
])('a run lends for %d ms after its call if isBusy is %s', (ms, isBusy) => {
  const { lending, start } = rig({ isBusy: () => isBusy });
  const request = start();
  expect([0, ms - 1, ms].map((waitedMs) => lending.lend(request, waitedMs))).toEqual([true, true, false]);
});

test('at most 2,000 runs lend, and none while memory is short', () => {
  const { lending, start } = rig();
  expect(Array.from({ length: 2001 }, () => lending.lend(start(), 0)).indexOf(false)).toBe(2000);
  expect(rig({ hasMemory: () => false }).lending.lend(start(), 0)).toBe(false);
});

test('a run lends only within a hundredth of its time limit', () => {
  const { lending, start } = rig();
  const request = start();
  request.headers = { ...request.headers, timelimit: { hard: 600, soft: 60 } };
  expect(lending.lend(request, 0)).toBe(true);
  jest.advanceTimersByTime(601);
  expect(lending.lend(request, 0)).toBe(false);
});

test("for 100 ms, only a child gets the last slot, because another run might wait there for the lender's lock", () => {
  const changed = jest.fn();
  const { lending, start } = rig({ changed });
  const [next, child] = [makeRequest().request, makeRequest().request];
  child.headers = { ...child.headers, id: newChildId() };
  lending.lend(start(), 0);
  expect([next, child].map((request) => lending.keepsLastSlotFrom(request))).toEqual([true, false]);
  jest.advanceTimersByTime(100);
  expect(lending.keepsLastSlotFrom(next)).toBe(false);
  expect(changed).toHaveBeenCalledTimes(2);
});

test("the next task does not start in the lender's async context", () => {
  const storage = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const { lending, start } = rig({ changed: () => seen.push(storage.getStore()) });
  storage.run('lender', () => lending.lend(start(), 0));
  expect(seen).toEqual([undefined]);
});

test('a step beside a wait starts after 5 seconds without a slot, and its task no longer lends at once', async () => {
  const { state, lending, start } = rig();
  const request = start();
  lending.lend(request, 0);
  start();
  const reclaiming = lending.reclaim(request, 'step');
  jest.advanceTimersByTime(5000);
  expect(state.lenders.has(request)).toBe(true);
  jest.advanceTimersByTime(100);
  await reclaiming;
  expect([0, 100].map((waitedMs) => lending.lend(request, waitedMs))).toEqual([false, true]);
});
