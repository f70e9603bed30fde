import { expect, test } from '@jest/globals';
import { timeFormatter } from '../../../src/log/strftime.ts';

/** As Python 3.12's time.strftime wrote them. */
test.each<[format: string, date: [number, number, number, number, number, number], expected: string]>([
  ['%Y-%m-%d %H:%M:%S', [2026, 0, 5, 7, 8, 9], '2026-01-05 07:08:09'],
  ['%d/%b/%y %I:%M %p', [2026, 11, 31, 0, 5, 0], '31/Dec/26 12:05 AM'],
  ['%A %B %e, %l%P', [2026, 1, 1, 15, 0, 0], 'Sunday February  1,  3pm'],
  [
    '%c | %x %X | %D %T %R',
    [2026, 6, 4, 1, 2, 3],
    'Sat Jul  4 01:02:03 2026 | 07/04/26 01:02:03 | 07/04/26 01:02:03 01:02',
  ],
  ['%j %U %W %G-W%V-%u', [2027, 0, 1, 0, 0, 0], '001 00 00 2026-W53-5'],
  ['%j %U %W %G-W%V-%u', [2024, 11, 30, 0, 0, 0], '365 52 53 2025-W01-1'],
  ['%C %g|%k|%w%n%t', [2027, 0, 1, 7, 0, 0], '20 26| 7|5\n\t'],
  // The tests run in New York's time zone.
  ['%s %z %Z', [2026, 0, 5, 7, 8, 9], '1767614889 -0500 EST'],
  ['%z %Z', [2026, 6, 4, 1, 2, 3], '-0400 EDT'],
  ['%-d.%-m. 100%%V', [2026, 0, 5, 0, 0, 0], '5.1. 100%V'],
  ['100%% %Q %', [2026, 0, 1, 0, 0, 0], '100% %Q %'],
])('strftime("%s") formats %j as Python does', (format, date, expected) => {
  expect(timeFormatter(format)(new Date(...date))).toBe(expected);
});
