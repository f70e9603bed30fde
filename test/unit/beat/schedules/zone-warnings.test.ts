import { expect, jest, test } from '@jest/globals';
import { crontab } from '../../../../src/beat/schedules/crontab.ts';
import { oldZoneDataWarning } from '../../../../src/beat/schedules/zone-warnings.ts';

test('an abbreviation that is no IANA name keeps working, with one warning that names its zone', () => {
  const emit = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  for (const timezone of ['UTC', 'CET', 'est', 'Asia/Dhaka', 'GB', 'EST5EDT', 'BST', 'bst']) crontab({ timezone });
  const noon = crontab.fromString('0 12 * * *', { timezone: 'BST' });
  const warnings = emit.mock.calls.map(([text]) => text);
  emit.mockRestore();
  expect(warnings).toEqual([expect.stringMatching(/"BST" .* reads it as Asia\/Dhaka/)]);
  const midnight = Date.UTC(2026, 0, 1);
  expect(noon.isDue(midnight, midnight, { zone: 'UTC', deadlineSeconds: null }).nextSeconds).toBe(6 * 3600);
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
