/** Editing a crontab does not send its task. Each edit here is a restart of beat with another `beat_schedule`. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { RedBeat } from '../../../src/app/redbeat.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { describeSchedule } from '../../../src/beat/overview.ts';
import { writeMeta } from '../../../src/beat/redbeat/record.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import type { Scheduler } from '../../../src/beat/scheduler.ts';
import { crontab } from '../../../src/beat/schedules/crontab.ts';
import type { Schedule } from '../../../src/beat/schedules/schedule.ts';
import type { Settings } from '../../../src/config/config.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const HOUR = 3_600_000;
/** Midnight of a day that has passed. */
const DAY = (Math.floor(Date.now() / (24 * HOUR)) - 3) * 24 * HOUR;

const server = useRedis();
let admin: RedisPort;
let settings: Settings;
let now: number;
let beat: Scheduler | undefined;

beforeEach(() => {
  const brokerUrl = server.freshDb();
  admin = testPort(brokerUrl);
  settings = { brokerUrl, beatScheduleFilename: join(tempFolder(), 'runs'), redbeatLockTimeout: 3600 };
  beat = undefined;
});

const daily = (hour: number, timezone?: string): Schedule =>
  crontab({ minute: 0, hour, ...(timezone && { timezone }) });
const queued = (): Promise<unknown> => admin.command('LLEN', 'celery');

function appOf(schedule?: Schedule | number): Celeriac {
  const beatSchedule = schedule === undefined ? {} : { a: { task: 'a', schedule } };
  const app = autoClose(new Celeriac('beat', { ...settings, beatSchedule }));
  app.configure({ logger: keepingLogger([]), env: {} });
  return app;
}

/** Ticks at an hour since `DAY`, and returns the number of messages so far. */
async function tickAt(hour: number): Promise<unknown> {
  now = DAY + hour * HOUR;
  while ((await beat?.tick()) === 0);
  return queued();
}

async function start(
  Kind: typeof FileScheduler | typeof RedBeatScheduler,
  hour: number,
  schedule?: Schedule | number,
): Promise<unknown> {
  await beat?.close();
  now = DAY + hour * HOUR;
  beat = autoClose(new Kind(appOf(schedule), { wall: () => now, steady: () => now }));
  await beat.open();
  return tickAt(hour);
}

describe.each([
  ['the schedule file', FileScheduler],
  ['redbeat', RedBeatScheduler],
])('with %s', (_name, Kind) => {
  test.each([
    ['hour', daily(11)],
    ['zone', daily(9, 'Etc/GMT+2')],
  ])('moving to an earlier %s than now sends nothing until tomorrow, even after a restart', async (_what, moved) => {
    await start(Kind, 8, daily(9));
    expect(await tickAt(9)).toBe(1);
    expect([await start(Kind, 12, moved), await start(Kind, 13, moved), await tickAt(34.99)]).toEqual([1, 1, 1]);
    expect([await start(Kind, 36, moved), await tickAt(58), await tickAt(59)]).toEqual([2, 2, 3]);
  });

  test('a run that was due before the change is sent once', async () => {
    await start(Kind, 8, daily(9));
    expect([await start(Kind, 12, daily(7)), await tickAt(30), await tickAt(31)]).toEqual([1, 1, 2]);
  });

  test('a time that one change has passed over does not become due through the next', async () => {
    await start(Kind, 8, daily(18));
    expect([await start(Kind, 12, daily(9)), await start(Kind, 13, daily(10)), await tickAt(34)]).toEqual([0, 0, 1]);
  });

  test('an interval that becomes a crontab counts from the change, and the reverse from the last run', async () => {
    await start(Kind, 8, 86_400);
    expect([await start(Kind, 12, daily(9)), await start(Kind, 13, 3600)]).toEqual([0, 1]);
  });
});

test('the overview does not call a changed entry of the schedule file due before its new time', async () => {
  await start(FileScheduler, 8, crontab({ minute: 0, hour: 0, dayOfMonth: 29, monthOfYear: 2, dayOfWeek: 0 }));
  const [entry] = (await describeSchedule(appOf(daily(9)), 60_000)).entries;
  expect(entry?.nextRunAt).toBe(Date.parse(`${new Date(entry?.nextRunAt ?? 0).toISOString().slice(0, 10)}T09:00Z`));
});

describe('RedBeat.save', () => {
  /** The current hour since `DAY`. The entry ran five hours ago, and is moved to two hours ago. */
  let hour: number;
  let redbeat: RedBeat;
  let lastRunAt: number;
  const save = (ago: number): Promise<void> =>
    redbeat.save({ name: 'a', task: 'a', schedule: daily((hour - ago) % 24) });

  beforeEach(async () => {
    hour = Math.floor((Date.now() - DAY) / HOUR);
    lastRunAt = DAY + (hour - 5) * HOUR;
    redbeat = autoClose(new RedBeat(appOf()));
    await save(5);
    await admin.command('HSET', 'redbeat:a', 'meta', writeMeta(lastRunAt, 7, 'UTC'));
  });

  test('keeps the last run and the count, and a poll after Python has saved the entry again sends nothing', async () => {
    await save(2);
    expect(await redbeat.load('a')).toMatchObject({ lastRunAt, totalRunCount: 7 });
    await admin.command('ZADD', 'redbeat::schedule', 1, 'redbeat:a');
    expect([await start(RedBeatScheduler, hour + 2), await tickAt(hour + 22)]).toEqual([0, 1]);
    expect(await admin.command('HKEYS', 'redbeat:a')).not.toContain('celeriac_change');
  });

  test('keeps a due run through several changes, but not once Python has sent it', async () => {
    await redbeat.reschedule('a', new Date(lastRunAt - HOUR));
    await save(2);
    await save(3);
    expect((await redbeat.dueTimes())[0]?.dueAt?.getTime()).toBeLessThanOrEqual(Date.now());
    await admin.command('HSET', 'redbeat:a', 'meta', writeMeta(Date.now(), 8, 'UTC'));
    expect(await start(RedBeatScheduler, hour + 2)).toBe(0);
  });

  test('followed by reschedule counts from the given time, even if that is the stored one', async () => {
    await save(2);
    await redbeat.reschedule('a', new Date(lastRunAt));
    expect(await start(RedBeatScheduler, hour + 2)).toBe(1);
  });
});
