import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../../src/app/app.ts';
import { readDatetime } from '../../../../src/beat/redbeat/datetime.ts';
import { crontab } from '../../../../src/beat/schedules/crontab.ts';
import { oldZoneDataWarning } from '../../../../src/beat/schedules/zone-warnings.ts';

test.each(['BST', 'pst', 'IST'])('%s is no IANA name, so a crontab and the setting refuse it by name', (timezone) => {
  expect(() => crontab({ timezone })).toThrow(`must be an IANA time zone, such as "Asia/Tokyo", not "${timezone}"`);
  expect(() => new Celeriac('shop', { timezone }).config).toThrow(new RegExp(`IANA time zone.*${timezone}`, 'u'));
});

test.each(['UTC', 'CET', 'est', 'Asia/Dhaka', 'GB', 'EST5EDT'])('a crontab accepts the IANA name %s', (timezone) => {
  expect(crontab({ timezone }).toJSON()).toMatchObject({ timezone });
});

test('a last run that was stored with an abbreviation is still read', () => {
  const stored = { year: 2026, month: 1, day: 1, hour: 12, timezone: 'BST' };
  expect(readDatetime(stored).epochMs).toBe(Date.UTC(2026, 0, 1, 6));
});

test.each([
  ['2025c', '2026-01-15', false],
  ['2025c', '2026-11-30', false],
  ['2025c', '2026-12-28', true],
  ['2026a', '2027-04-01', false],
  ['2026a', '2027-06-01', true],
  ['2019b', '2026-01-01', true],
  ['', '2026-01-01', false],
])('time zone data "%s" counts as old on %s: %s', (version, day, isOld) => {
  expect(oldZoneDataWarning(version, Date.parse(day))).toEqual(isOld ? expect.stringContaining(version) : null);
});
