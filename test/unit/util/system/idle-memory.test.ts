/** Memory is released after a burst of work. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { collectGarbage, collectWhenIdle } from '../../../../src/util/system/idle-memory.ts';

afterEach(() => {
  jest.useRealTimers();
  jest.restoreAllMocks();
});

test('garbage is collected once after startup and after each burst, but never during work', async () => {
  jest.useFakeTimers();
  let cpuMs = 0;
  jest
    .spyOn(process, 'cpuUsage')
    .mockImplementation((before) => ({ user: cpuMs * 1000 - (before?.user ?? 0), system: 0 }));
  const collect = jest.fn(() => (cpuMs += 400));
  const stop = collectWhenIdle(collect);
  const collections: number[] = [];
  for (const usedMs of [10, 10, 10, 900, 900, 10, 10]) {
    cpuMs += usedMs;
    await jest.advanceTimersToNextTimerAsync();
    collections.push(collect.mock.calls.length);
  }
  stop();
  expect(collections).toEqual([1, 1, 1, 1, 1, 2, 2]);
});

test('collectGarbage frees unreachable objects', async () => {
  const garbage = new WeakRef({ of: 'a task' });
  // The target of a WeakRef lives until the end of the turn.
  await new Promise(setImmediate);
  await collectGarbage(Infinity);
  expect(garbage.deref()).toBeUndefined();
});
