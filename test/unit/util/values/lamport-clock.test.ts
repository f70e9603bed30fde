import { expect, test } from '@jest/globals';
import { LamportClock } from '../../../../src/util/values/lamport-clock.ts';

test('forward() increments the Lamport clock', () => {
  const clock = new LamportClock();
  expect([clock.forward(), clock.forward(), clock.value]).toEqual([1, 2, 2]);
});

test('adjust() moves the Lamport clock past both its own and the received value', () => {
  const clock = new LamportClock();
  expect(clock.adjust(41)).toBe(42);
  expect(clock.adjust(7)).toBe(43);
});

test.each([null, undefined, '99', NaN, Infinity, -5, 1.5, 2 ** 53, Number.MAX_SAFE_INTEGER, {}])(
  'adjust() ignores the invalid value %p and only increments the clock',
  (time) => {
    const clock = new LamportClock(3);
    expect(clock.adjust(time)).toBe(4);
  },
);
