import { expect, test } from '@jest/globals';
import { readDatetime, writeDatetime } from '../../../src/beat/redbeat/datetime.ts';
import { DecodeError } from '../../../src/errors.ts';

test.each([
  ['UTC', '2026-01-02T03:04:05.678Z', 3, 'UTC'],
  ['Europe/Rome', '2026-07-01T08:30:00.000Z', 10, 'Europe/Rome'],
  ['Asia/Kolkata', '2026-07-01T08:30:00.000Z', 14, 'Asia/Kolkata'],
  // 02:30 occurs twice on that day. Given only the zone name, Python picks the first occurrence.
  ['Europe/Rome', '2026-10-25T00:30:00.000Z', 2, 'Europe/Rome'],
  ['Europe/Rome', '2026-10-25T01:30:00.000Z', 2, 3600],
])('a RedBeat datetime in %s round-trips the instant %s', (zone, iso, hour, timezone) => {
  const epochMs = Date.parse(iso);
  const written = writeDatetime(epochMs, zone);
  expect(written).toMatchObject({ __type__: 'datetime', hour, timezone });
  expect(readDatetime(written)).toEqual({ epochMs, zone: typeof timezone === 'string' ? timezone : null });
});

test('readDatetime keeps microseconds as fractional milliseconds', () => {
  const value = { year: 1970, month: 1, day: 1, microsecond: 1500, timezone: 0 };
  expect(readDatetime(value).epochMs).toBe(1.5);
});

test.each([{ year: 2026 }, { year: '2026', month: 1, day: 1 }, { year: 2026, month: 1, day: 1, timezone: 'Nowhere' }])(
  'readDatetime rejects %j',
  (value) => {
    expect(() => readDatetime(value)).toThrow(DecodeError);
  },
);
