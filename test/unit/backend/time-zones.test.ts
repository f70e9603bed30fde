/** Stored times around changes of the clocks. test/interop/backend/database-setups.long.test.ts compares with Python. */
import { expect, test } from '@jest/globals';
import { boundInEveryZone, readStoredTime, timeToStore } from '../../../src/backend/tables/time-zones.ts';

const zones = (written: string, ...others: string[]) => ({ written, others });

test.each([
  ['UTC', '2026-07-01 12:00:00.123000', '+00:00'],
  ['America/St_Johns', '2026-07-01 09:30:00.123000', '-02:30'],
  ['Asia/Kathmandu', '2026-07-01 17:45:00.123000', '+05:45'],
])(
  'a time in the zone %s is stored without a UTC offset, and gets the offset back when it is read',
  (zone, stored, offset) => {
    expect(timeToStore(Date.parse('2026-07-01T12:00:00.123Z'), zones(zone)).wallClock).toBe(stored);
    expect(readStoredTime(stored, zones(zone))).toBe(stored.replace(' ', 'T') + offset);
  },
);

test.each([null, '0000-00-00 00:00:00', 'infinity', '01.07.2026 12:00:00', 1_700_000_000])(
  'readStoredTime returns null for %s',
  (stored) => {
    expect(readStoredTime(stored, zones('UTC'))).toBeNull();
  },
);

test.each([
  ['UTC, for rows of earlier releases', '2026-07-01T12:00Z', zones('Asia/Tokyo'), '2026-07-01 12:00'],
  ['the westernmost zone', '2026-07-01T12:00Z', zones('UTC', 'America/Chicago'), '2026-07-01 07:00'],
  // 01:30 in summer time. A row that is written 40 minutes later says 01:10.
  ['winter time shortly before it begins', '2026-11-01T06:30Z', zones('America/Chicago'), '2026-11-01 00:30'],
  ['winter time shortly before it ends', '2026-03-08T07:30Z', zones('America/Chicago'), '2026-03-08 01:30'],
])('the cleanup cutoff is expressed in %s', (_what, instant, columnZones, bound) => {
  expect(boundInEveryZone(Date.parse(instant), columnZones).wallClock).toBe(`${bound}:00.000000`);
});
