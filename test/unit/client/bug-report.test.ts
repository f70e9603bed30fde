import { expect, test } from '@jest/globals';
import { bugReportFacts } from '../../../src/client/bug-report.ts';
import { Celeriac } from '../../../src/index.ts';

test('a report hides the positional arguments of periodic tasks', () => {
  const ping = { task: 'ping', schedule: 5 };
  const sync = { task: 'sync', schedule: 60, args: ['ann', 'hunter2'], kwargs: { full: true } };
  const { settings } = bugReportFacts(new Celeriac('shop', { beatSchedule: { ping, sync } }));
  expect(settings['beat_schedule']).toEqual({ ping, sync: { ...sync, args: '********' } });
});
