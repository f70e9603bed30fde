import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { setInterval, setTimeout } from '../../../../src/util/async/timers.ts';

const DAY = 86_400_000;

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

test.each([
  [10, 10],
  [24 * DAY, 24 * DAY],
  [30 * DAY, 30 * DAY],
  [365 * DAY, 365 * DAY],
])('a timer of %d ms fires once, on time', (ms, after) => {
  const run = jest.fn();
  setTimeout(run, ms);
  jest.advanceTimersByTime(after - 1);
  expect(run).not.toHaveBeenCalled();
  jest.advanceTimersByTime(2);
  expect(run).toHaveBeenCalledTimes(1);
  jest.advanceTimersByTime(400 * DAY);
  expect(run).toHaveBeenCalledTimes(1);
});

test('an infinite timer never fires, and long timers can be cleared', () => {
  const run = jest.fn();
  const endless = setTimeout(run, Infinity);
  const long = setTimeout(run, 60 * DAY);
  jest.advanceTimersByTime(59 * DAY);
  clearTimeout(long);
  jest.advanceTimersByTime(1000 * DAY);
  expect(run).not.toHaveBeenCalled();
  clearTimeout(endless);
  expect(jest.getTimerCount()).toBe(0);
});

test('an interval of 30 days fires every 30 days', () => {
  const run = jest.fn();
  const timer = setInterval(run, 30 * DAY);
  jest.advanceTimersByTime(91 * DAY);
  expect(run).toHaveBeenCalledTimes(3);
  clearInterval(timer);
  jest.advanceTimersByTime(91 * DAY);
  expect(run).toHaveBeenCalledTimes(3);
});
