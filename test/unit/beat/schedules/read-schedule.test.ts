import { describe, expect, test } from '@jest/globals';
import { crontab } from '../../../../src/beat/schedules/crontab.ts';
import { schedule } from '../../../../src/beat/schedules/interval.ts';
import { readSchedule } from '../../../../src/beat/schedules/read-schedule.ts';
import { solar } from '../../../../src/beat/schedules/solar.ts';
import { ConfigError } from '../../../../src/errors.ts';

const read = (value: unknown): unknown => readSchedule(value, 'beat_schedule.report');

describe('a schedule is read from', () => {
  test.each([
    [30, schedule(30)],
    ['0 9 * * 1-5', crontab({ minute: 0, hour: 9, dayOfWeek: '1-5' })],
    ['"0 9 * * 1-5"\r', crontab({ minute: 0, hour: 9, dayOfWeek: '1-5' })],
    ['30', schedule(30)],
    ['10m', schedule(600)],
    ['every 2 hours', schedule(7200)],
    ['timedelta(days=1)', schedule(86_400)],
    ['@daily', crontab({ minute: 0, hour: 0 })],
    ['0 0 * * * # nightly', crontab({ minute: 0, hour: 0 })],
    ["crontab(minute=0, hour='*/3', day_of_week=[1, 2])", crontab({ minute: 0, hour: '*/3', dayOfWeek: '1,2' })],
    [{ __type__: 'interval', every: 1.0, relative: false }, schedule(1)],
    [{ __type__: 'interval', every: '60', relative: 'true' }, schedule(60, { relative: true })],
    [{ __type__: 'crontab', minute: 0, hour: [1, 2] }, crontab({ minute: 0, hour: '1,2' })],
  ])('%j', (value, meant) => {
    expect(JSON.stringify(read(value))).toBe(JSON.stringify(meant));
  });

  test.each([schedule(60, { relative: true }), crontab({ hour: '*/2' }), solar('sunset', 1.5, -2)])(
    'a schedule object or its JSON form: %s',
    (given) => {
      expect(read(given)).toBe(given);
      expect(JSON.stringify(read(JSON.parse(JSON.stringify(given))))).toBe(JSON.stringify(given));
    },
  );

  test('JSON that distinguishes relative from absolute intervals', () => {
    expect(JSON.stringify(schedule(60))).not.toBe(JSON.stringify(schedule(60, { relative: true })));
  });
});

test.each([
  [null, 'a schedule is not null'],
  [true, 'a schedule is not true'],
  ['tomorrow', 'a crontab has 5 fields, "tomorrow" has 1'],
  [{ every: 5 }, 'a schedule has a "__type__"'],
  [{ __type__: 'clocked' }, 'a schedule of type "clocked" is not known'],
  [{ __type__: 'rrule', freq: 3 }, 'celeriac does not support recurrence rules (rrule)'],
  [{ __type__: 'interval' }, 'an interval is a number of seconds above 0, not undefined'],
  ['10:30:00', '"10:30:00" is not a valid schedule; write 37800, in seconds'],
  ['@reboot', 'a crontab has 5 fields, "@reboot" has 1'],
  ['crontab(minutes=5)', 'a crontab has no "minutes"; did you mean "minute"?'],
  ['0 */5 * * * *', 'a crontab has 5 fields, "0 */5 * * * *" has 6; there is no field for seconds'],
  ['0 0 * * 1-7', 'day_of_week: "7" is not from 0 to 6; Sunday is 0'],
  ['5/15 * * * *', 'minute: "5/15" is not from 0 to 59; write 5-59/15'],
  // Celery reads the first three letters, and runs it on Mondays.
  ['0 7 * * mon–fri', 'day_of_week: "mon–fri" is not from 0 to 6; write a range with the "-" of your keyboard'],
  [{ __type__: 'interval', every: 5, period: 'minutes' }, 'a schedule of type interval has no "period"'],
  [{ __type__: 'solar', event: 'sunset', latitude: 1, lon: 2 }, 'a schedule of type solar has no "latitude"'],
  [{ __type__: 'interval', every: 5, relative: 'perhaps' }, 'relative must be true or false, not "perhaps"'],
  [{ __type__: 'crontab', minute: 'x' }, 'minute: "x" is not from 0 to 59'],
])('the schedule %j is rejected with an error that names its entry', (value, message) => {
  expect(() => read(value)).toThrow(ConfigError);
  expect(() => read(value)).toThrow(`beat_schedule.report: ${message}`);
});
