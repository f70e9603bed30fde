import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { sharedInterval } from '../../../../src/util/async/shared-interval.ts';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test('intervals with the same period share a timer, and can be stopped separately', () => {
  const calls: string[] = [];
  const stops = ['a', 'b'].map((name) => sharedInterval(() => calls.push(name), 1000));
  const stopOther = sharedInterval(() => calls.push('c'), 700);
  expect(jest.getTimerCount()).toBe(2);
  jest.advanceTimersByTime(1000);
  expect(calls).toEqual(['c', 'a', 'b']);
  stops[0]?.();
  stops[0]?.();
  jest.advanceTimersByTime(1000);
  expect(calls.slice(3)).toEqual(['c', 'b']);
  stops[1]?.();
  stopOther();
  expect(jest.getTimerCount()).toBe(0);
});
