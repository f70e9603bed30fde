/** Libraries copy a date through its own constructor, so that of DateTime must take the arguments of Date's. */
import { expect, test } from '@jest/globals';
import { createRequire } from 'node:module';
import { DecodeError } from '../../../../src/errors.ts';
import { DateTime } from '../../../../src/protocol/values/typed-values.ts';

const require = createRequire(import.meta.url);
const received = new DateTime('2026-01-31T23:04:05.678901+05:30');
const later = new Date('2026-03-15T00:00:00Z');

const CALLS: readonly [name: string, ...args: unknown[]][] = [
  ['addDays', 3],
  ['addMonths', 1],
  ['addDays', NaN],
  ['startOfISOWeekYear'],
  ['differenceInCalendarDays', later],
  ['format', 'yyyy-MM-dd HH:mm:ss.SSS'],
  ['isToday'],
];

test.each(['date-fns', 'date-fns-3'])('%s treats a received datetime like a Date', (library) => {
  const resultsFor = (date: Date) =>
    CALLS.map(([name, ...args]) => {
      const exported = require(`${library}/${name}`) as Record<string, (...given: unknown[]) => object>;
      return exported[name]?.(date, ...args).valueOf();
    });
  expect(resultsFor(received)).toEqual(resultsFor(new Date(received)));
  expect(resultsFor(received)).not.toContain(undefined);
});

test("lodash's copy of a datetime has the same time, in UTC and in milliseconds", () => {
  const cloneDeep = require('lodash/cloneDeep') as <Value>(value: Value) => Value;
  expect(cloneDeep({ received }).received.isoformat()).toBe('2026-01-31T17:34:05.678000+00:00');
});

test('the constructor takes the fields of a local time, and reads text only as Python does', () => {
  expect(new DateTime(2026, 0, 2, 3).getTime()).toBe(new Date(2026, 0, 2, 3).getTime());
  expect(() => new DateTime('January 2, 2026')).toThrow(DecodeError);
});
