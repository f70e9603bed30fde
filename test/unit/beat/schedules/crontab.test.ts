import { describe, expect, test } from '@jest/globals';
import { crontab, type CrontabOptions } from '../../../../src/beat/schedules/crontab.ts';
import type { Due, Schedule } from '../../../../src/beat/schedules/schedule.ts';

const due = (schedule: Schedule, last: string, now: string, zone = 'UTC', deadlineSeconds: number | null = null): Due =>
  schedule.isDue(Date.parse(last), Date.parse(now), { zone, deadlineSeconds });

describe('the fields of a crontab', () => {
  test('accept camelCase and snake_case names', () => {
    const ours = crontab({ minute: '*/15', hour: 9, dayOfWeek: 'mon-fri', dayOfMonth: '1-7', monthOfYear: 'jan' });
    const theirs = { minute: '*/15', hour: 9, day_of_week: 'mon-fri', day_of_month: '1-7', month_of_year: 'jan' };
    expect(ours.toJSON()).toEqual(crontab(theirs).toJSON());
    expect(String(ours)).toBe('<crontab: */15 9 1-7 jan mon-fri (m/h/dM/MY/d)>');
  });

  test('accept arrays and sets of numbers', () => {
    expect(crontab({ minute: [0, 30], hour: new Set([8, 9]) }).toJSON()).toEqual({
      __type__: 'crontab',
      minute: '0,30',
      hour: '8,9',
      day_of_month: '*',
      month_of_year: '*',
      day_of_week: '*',
    });
  });

  test('are rejected if unknown, with the closest name as a suggestion', () => {
    expect(() => crontab({ dayOfWeeks: 1 } as object)).toThrow(
      'a crontab has no "dayOfWeeks"; did you mean "dayOfWeek"?',
    );
    expect(() => crontab({ seconds: 1 } as object)).toThrow('a crontab has no "seconds"');
  });

  test.each([
    [{ minute: 60 }, 'minute: "60" is not from 0 to 59'],
    [{ minute: 1.5 }, 'minute: "1.5" is not from 0 to 59'],
    [{ hour: '8-24' }, 'hour: "24" is not from 0 to 23'],
    [{ hour: [] }, 'hour: "" is not from 0 to 23'],
    [{ dayOfWeek: 7 }, 'day_of_week: "7" is not from 0 to 6'],
    [{ monthOfYear: '1,foo' }, 'month_of_year: "foo" is not from 1 to 12'],
    [{ minute: '*/' }, 'minute: "*/" has no step above 0'],
    [{ minute: '1-9/x' }, 'minute: "1-9/x" has no step above 0'],
    [{ minute: {} as never }, 'minute: "[object Object]" is not'],
    [{ dayOfMonth: 30, monthOfYear: 2 }, '<crontab: * * 30 2 * (m/h/dM/MY/d)> never matches any date'],
  ])('%j is refused: %s', (options, message) => {
    expect(() => crontab(options)).toThrow(message);
  });

  test('are parsed from a string in cron order', () => {
    expect(crontab.fromString(' 0  9 1 jan\tmon-fri ').toJSON()).toEqual(
      crontab({ minute: 0, hour: 9, dayOfMonth: 1, monthOfYear: 'jan', dayOfWeek: 'mon-fri' }).toJSON(),
    );
    expect(() => crontab.fromString('0 9 * *')).toThrow('a crontab has 5 fields, "0 9 * *" has 4');
    expect(() => crontab.fromString('0 9 * * *', 'UTC' as never)).toThrow('as { timezone: "UTC" }');
    expect(() => crontab.fromString('')).toThrow('"" has 0');
  });
});

describe('a crontab is due', () => {
  test('on a day that comes once in 40 years', () => {
    const leapMonday = crontab({ minute: 0, hour: 0, dayOfMonth: 29, monthOfYear: 2, dayOfWeek: 'mon' });
    const { isDue, nextSeconds } = due(leapMonday, '2072-02-29T00:00:00Z', '2072-02-29T00:00:00Z');
    expect(isDue).toBe(false);
    expect(new Date(Date.parse('2072-02-29') + nextSeconds * 1000).toISOString()).toBe('2112-02-29T00:00:00.000Z');
  });

  test('for a run missed just before midnight, which Celery skips', () => {
    const late = crontab({ minute: '*/15', hour: 23 });
    expect(due(late, '2026-05-05T23:01:00Z', '2026-05-06T00:05:00Z')).toEqual({ isDue: true, nextSeconds: 82_500 });
  });

  test('once for all missed runs, unless the latest is older than the deadline', () => {
    const quarterly = crontab({ minute: '*/15' });
    const at = (deadline: number): boolean =>
      due(quarterly, '2026-05-05T10:14:59Z', '2026-05-05T10:59:00Z', 'UTC', deadline).isDue;
    expect([at(14 * 60 - 1), at(14 * 60)]).toEqual([false, true]);
  });

  /** Returns the local times of the first `count` runs after `last`. */
  const runs = (fields: CrontabOptions, zone: string, last: string, count: number): string[] => {
    const schedule = crontab(fields);
    const clock = new Intl.DateTimeFormat('sv', { timeZone: zone, dateStyle: 'short', timeStyle: 'short' });
    let now = Date.parse(last);
    return Array.from({ length: count }, () => {
      const { isDue, nextSeconds } = schedule.isDue(now, now, { zone, deadlineSeconds: null });
      expect(isDue).toBe(false);
      now += nextSeconds * 1000;
      expect(schedule.isDue(now, now, { zone, deadlineSeconds: null }).isDue).toBe(false);
      return clock.format(now).slice(8);
    });
  };

  test.each<[CrontabOptions, string, string, string[]]>([
    // From 3:00 back to 2:00.
    [{ minute: 30, hour: 2 }, 'Europe/Paris', '2026-10-24T23:00Z', ['25 02:30', '26 02:30']],
    [{ minute: 30, hour: 2 }, 'Europe/Paris', '2026-10-25T01:10Z', ['26 02:30']],
    [{ minute: '*/30' }, 'Europe/Paris', '2026-10-25T00:10Z', ['25 02:30', '25 02:00', '25 02:30', '25 03:00']],
    [{ minute: '*/30' }, 'Europe/Paris', '2026-10-25T01:10Z', ['25 02:30', '25 03:00']],
    // From 2:00 back to 1:30.
    [{ minute: 45 }, 'Australia/Lord_Howe', '2026-04-04T14:00Z', ['05 01:45', '05 01:45', '05 02:45']],
    // From midnight back to 23:00.
    [{ minute: 0, hour: '23,0' }, 'Asia/Beirut', '2024-10-26T19:00Z', ['26 23:00', '27 00:00', '27 23:00']],
    [{ minute: 0, dayOfWeek: 'sat' }, 'Asia/Beirut', '2024-10-26T19:30Z', ['26 23:00', '26 23:00', '02 00:00']],
  ])('at the right times for %j when %s sets its clocks back', (fields, zone, last, shown) => {
    expect(runs(fields, zone, last, shown.length)).toEqual(shown);
  });

  test.each<[CrontabOptions, string, string, string[]]>([
    [{ minute: 30, hour: 2 }, 'Europe/Paris', '2026-03-28T12:00Z', ['29 03:30', '30 02:30']],
    [{ minute: '*/30' }, 'Europe/Paris', '2026-03-29T00:10Z', ['29 01:30', '29 03:00', '29 03:30']],
    [{ minute: 15, hour: 2 }, 'Australia/Lord_Howe', '2026-10-03T12:00Z', ['04 02:45', '05 02:15']],
    [{ minute: 0, hour: 0 }, 'America/Havana', '2026-03-07T12:00Z', ['08 01:00', '09 00:00']],
    // Samoa skipped 30 December 2011.
    [{ minute: 0, hour: 9 }, 'Pacific/Apia', '2011-12-29T12:00Z', ['29 09:00', '31 09:00', '01 09:00']],
  ])('at the right times for %j when %s sets its clocks forward', (fields, zone, last, shown) => {
    expect(runs(fields, zone, last, shown.length)).toEqual(shown);
  });
});

/** Returns the first three runs after `start`, in UTC, for an app in Rome. */
function runsAfter(schedule: Schedule, start: string): string {
  let at = `${start}Z`;
  return Array.from({ length: 3 }, () => {
    at = new Date(Date.parse(at) + due(schedule, at, at, 'Europe/Rome').nextSeconds * 1000).toISOString();
    return at.slice(5, 16);
  }).join(' ');
}

describe('a crontab with a time zone or the last day of the month', () => {
  test.each([
    ['0 9 * * *', 'Asia/Kathmandu', '2026-01-01T00:00', '01-01T03:15 01-02T03:15 01-03T03:15'],
    // The clocks skip 2:30, and repeat 1:30.
    ['30 2 * * *', 'America/Chicago', '2026-03-07T00:00', '03-07T08:30 03-08T08:30 03-09T07:30'],
    ['30 1 * * *', 'America/Chicago', '2026-10-31T00:00', '10-31T06:30 11-01T06:30 11-02T07:30'],
    ['30 * * * *', 'America/Chicago', '2026-11-01T06:00', '11-01T06:30 11-01T07:30 11-01T08:30'],
    ['0 0 L * *', 'Asia/Tokyo', '2027-12-01T00:00', '12-30T15:00 01-30T15:00 02-28T15:00'],
    ['0 0 30,l * *', 'UTC', '2026-02-01T00:00', '02-28T00:00 03-30T00:00 03-31T00:00'],
    ['0 0 L feb *', 'UTC', '2027-01-01T00:00', '02-28T00:00 02-29T00:00 02-28T00:00'],
  ])('"%s" runs by the calendar of %s', (line, timezone, start, runs) => {
    expect(runsAfter(crontab.fromString(line, { timezone }), start)).toBe(runs);
  });

  test('meets its starting deadline at a time that the clocks skip', () => {
    const nightly = crontab({ minute: 30, hour: 2, timezone: 'America/Chicago' });
    expect(due(nightly, '2026-03-07T08:30Z', '2026-03-08T08:30:01Z', 'UTC', 60).isDue).toBe(true);
  });

  test.each([
    [{ timezone: 'Tokyo' }, 'timezone must be an IANA time zone'],
    [{ timeZone: 'UTC' }, 'did you mean "timezone"?'],
    [{ dayOfMonth: 'last' }, 'the last day of the month is "L"'],
    [{ dayOfMonth: '25-L' }, 'alone or in a list'],
    [{ dayOfWeek: 'L' }, 'day_of_week: "L" is not from 0 to 6'],
  ])('rejects %j', (options, message) => {
    expect(() => crontab(options as CrontabOptions)).toThrow(message);
  });
});

test.each([[60], [0, 9], [{ hour: 9 }, { timezone: 'Asia/Tokyo' }]])('crontab(%j, ...) is refused', (...args) => {
  expect((): unknown => Reflect.apply(crontab, undefined, args)).toThrow('crontab() takes one object');
});
