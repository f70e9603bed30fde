import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { usableZone, zoneOf } from '../../../src/config/zone.ts';

test('the time zone is the timezone setting, else UTC with enable_utc, else the system zone', () => {
  const system = usableZone(Intl.DateTimeFormat().resolvedOptions().timeZone);
  expect(zoneOf({ timezone: 'Asia/Tokyo', enableUtc: false })).toBe('Asia/Tokyo');
  expect(zoneOf({ timezone: null, enableUtc: true })).toBe('UTC');
  expect(zoneOf({ timezone: null, enableUtc: false })).toBe(system);
});

test.each([
  ['Europe/Rome', 'Europe/Rome'],
  [':/etc/localtime', 'UTC'],
  ['', 'UTC'],
])('with TZ=%s, the system time zone is detected as %s', (TZ, zone) => {
  const script = 'process.stdout.write(JSON.stringify([Intl.DateTimeFormat().resolvedOptions().timeZone]))';
  const printed = execFileSync(process.execPath, ['-e', script], { env: { ...process.env, TZ, NODE_OPTIONS: '' } });
  const [system] = JSON.parse(printed.toString()) as [string | null];
  expect(usableZone(system ?? undefined)).toBe(zone);
});
