import { describe, expect, test } from '@jest/globals';
import { schedule } from '../../../../src/beat/schedules/interval.ts';

const PARIS = { zone: 'Europe/Paris', deadlineSeconds: null };

describe('an interval', () => {
  test('measures elapsed time, even in the repeated hour at the end of DST', () => {
    const last = Date.parse('2026-10-25T00:59:55Z');
    expect(schedule(10).isDue(last, last + 9000, PARIS)).toEqual({ isDue: false, nextSeconds: 1 });
    expect(schedule(10).isDue(last, last + 10_000, PARIS)).toEqual({ isDue: true, nextSeconds: 10 });
  });

  test.each([
    [86_400, '2026-10-24T22:00:00Z', '2026-10-25T23:00:00Z', 86_400],
    [3600, '2026-10-25T00:20:00Z', '2026-10-25T01:00:00Z', 3600],
    [60, '2026-10-25T01:10:20Z', '2026-10-25T01:11:00Z', 60],
    [1.5, '2026-10-25T01:10:20.700Z', '2026-10-25T01:10:22Z', 1],
  ])(
    'of %d s with relative: true that last ran at %s is next due at the rounded time %s',
    (seconds, last, at, next) => {
      const relative = schedule(seconds, { relative: true });
      const [from, until] = [Date.parse(last), Date.parse(at)];
      expect(relative.isDue(from, until - 1, PARIS)).toEqual({ isDue: false, nextSeconds: 0.001 });
      expect(relative.isDue(from, until, PARIS)).toEqual({ isDue: true, nextSeconds: next });
    },
  );

  test('that is relative is due at whole hours where clocks change by half an hour', () => {
    const relative = schedule(3600, { relative: true });
    const [last, next] = [Date.parse('2026-04-04T14:00Z'), Date.parse('2026-04-04T15:30Z')];
    const context = { zone: 'Australia/Lord_Howe', deadlineSeconds: null };
    expect(relative.isDue(last, next - 1000, context)).toEqual({ isDue: false, nextSeconds: 1 });
    expect(relative.isDue(last, next, context)).toEqual({ isDue: true, nextSeconds: 3600 });
  });

  test('with relative: true is next due at a rounded time, even if its last run was late', () => {
    const late = Date.parse('2026-07-01T10:00:45Z');
    expect(schedule(60, { relative: true }).isDue(late - 100_000, late, PARIS)).toEqual({
      isDue: true,
      nextSeconds: 15,
    });
  });

  test('beyond the range of Date is rejected', () => {
    expect(() => schedule(1e12, { relative: true })).toThrow('an interval of 1000000000000 seconds is too long');
  });

  test.each([0, -1, NaN, Infinity, '5' as never, null as never])('of %p seconds is refused', (seconds) => {
    expect(() => schedule(seconds)).toThrow(`an interval is a number of seconds above 0, not ${String(seconds)}`);
  });
});
