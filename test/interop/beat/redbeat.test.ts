/**
 * celeriac's beat and Python's RedBeat share the same keys. Each reads the other's entries, and only one of them sends.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { RedBeat } from '../../../src/app/redbeat.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import { crontab } from '../../../src/beat/schedules/crontab.ts';
import { schedule } from '../../../src/beat/schedules/interval.ts';
import { Beat } from '../../../src/beat/service.ts';
import { Celeriac } from '../../../src/app/app.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python, startPythonBeat } from '../../support/processes.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const LOCK = 'redbeat::lock';

const server = useRedis();
let url: string;
let redis: RedisPort;
let log: string[];
let app: Celeriac;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
  log = [];
  app = autoClose(
    new Celeriac('beat', {
      brokerUrl: url,
      timezone: 'Europe/Rome',
      redbeatLockTimeout: 3600,
      beatSchedule: { a: { task: 'tasks.add', schedule: 1, args: [1, 2] } },
    }),
  );
  app.configure({ logger: keepingLogger(log), env: {} });
});

const settings = (): Record<string, unknown> => ({
  timezone: 'Europe/Rome',
  redbeat_redis_url: url,
  redbeat_redis_options: {},
  redbeat_lock_timeout: 3600,
  beat_schedule: { a: { task: 'tasks.add', schedule: 1, args: [1, 2] } },
});

test("celeriac and Python's RedBeat store entries identically, and read each other's", async () => {
  const redbeat = autoClose(new RedBeat(app));
  const day = new Date(Date.UTC(2026, 6, 1, 8, 30));
  const options = { queue: 'q', timeLimit: 30, expires: 60 };
  await redbeat.save({ name: 'ours', task: 'tasks.add', schedule: schedule(90), args: [1, 'ü'], options });
  await redbeat.save({ name: 'cron', task: 'tasks.add', schedule: crontab({ hour: '6-8', dayOfWeek: 'mon' }) });
  await redbeat.save({ name: 'dates', task: 'tasks.add', schedule: 5, kwargs: { day }, enabled: false });
  await redbeat.reschedule('ours', day);

  const read = await python(
    { broker: url },
    `
from datetime import datetime, timezone
from celery.schedules import crontab, schedule
from redbeat import RedBeatSchedulerEntry as Entry
from redbeat.schedulers import get_redis

found = {name: Entry.from_key('redbeat:' + name, app=app) for name in ('ours', 'cron', 'dates')}
bytes_of = {name: get_redis(app).hget('redbeat:' + name, 'definition') for name in found}
for entry in found.values():
    entry.save()
Entry('theirs', 'tasks.add', crontab(minute='*/5', hour='1,2'), args=[datetime(2026, 7, 1, 8, 30, tzinfo=timezone.utc)],
      options={'queue': 'q', 'time_limit': 30}, app=app).save()
print(json.dumps({
    'schedules': [repr(entry.schedule) for entry in found.values()],
    'last_run_at': str(found['ours'].last_run_at),
    'day': found['dates'].kwargs['day'].isoformat(),
    'enabled': [entry.enabled for entry in found.values()],
    'same': [get_redis(app).hget('redbeat:' + name, 'definition') == text for name, text in bytes_of.items()],
}))`,
    settings(),
  );
  expect(read).toEqual({
    schedules: ['<freq: 1.50 minutes>', '<crontab: * 6-8 * * mon (m/h/dM/MY/d)>', '<freq: 5.00 seconds>'],
    last_run_at: '2026-07-01 10:30:00+02:00',
    day: '2026-07-01T08:30:00+00:00',
    enabled: [true, true, false],
    same: [true, true, true],
  });

  const theirs = await redbeat.load('theirs');
  expect(theirs).toMatchObject({ args: [day], options: { queue: 'q', timeLimit: 30 }, zone: 'Europe/Rome' });
  expect(String(theirs?.schedule)).toBe('<crontab: */5 1,2 * * * (m/h/dM/MY/d)>');
});

test("celeriac sends a crontab with a time zone while Python's beat holds the lock and is not disturbed by it", async () => {
  const redbeat = autoClose(new RedBeat(app));
  const monthly = crontab({ minute: 0, hour: 0, dayOfMonth: 'L', timezone: 'Asia/Tokyo' });
  await redbeat.save({ name: 'tokyo', task: 'tasks.add', schedule: monthly, options: { queue: 'tokyo' } });
  await redbeat.reschedule('tokyo', new Date(0));
  // Python lists an entry again if it records a run just as the entry changes its kind.
  await redis.command('ZADD', 'redbeat::schedule', 1, 'redbeat:tokyo');
  const theirs = await startPythonBeat({ broker: url }, { settings: settings() });
  await until('Python sends', async () => (await redis.command('LLEN', 'celery')) !== 0);
  expect(await redis.command('LLEN', 'tokyo')).toBe(0);

  const ours = autoClose(new RedBeatScheduler(app));
  await ours.open();
  await ours.tick();
  await ours.tick();
  expect(log).toContain(`INFO beat: another beat holds the lock ${LOCK}; waiting for it`);
  expect(await redis.command('LLEN', 'tokyo')).toBe(1);
  await theirs.stop();
  expect(theirs.output()).not.toContain('Traceback');
});

test("only one of celeriac's and Python's beats sends, and the other takes over after a crash or a stop", async () => {
  const sent = async (): Promise<number> => (await redis.command('LLEN', 'celery')) as number;
  const sendsOn = async (who: string): Promise<void> => {
    const before = await sent();
    await until(`${who} sends`, async () => (await sent()) > before);
  };
  const first = await startPythonBeat({ broker: url }, { settings: settings() });
  await sendsOn('Python');

  const beat = autoClose(new Beat(app, new RedBeatScheduler(app)));
  const running = beat.run();
  await until('ours waits', () => log.includes(`INFO beat: another beat holds the lock ${LOCK}; waiting for it`));
  await first.kill();
  // Expire the lock instead of waiting.
  await redis.command('PEXPIRE', LOCK, 1);
  await until('ours takes over', () => log.includes(`INFO beat: holds the lock ${LOCK} and sends`));
  await sendsOn('ours');

  const second = await startPythonBeat({ broker: url }, { settings: settings(), awaitLock: false });
  await until('Python waits', () => second.output().includes('Acquiring lock'));
  expect(second.output()).not.toContain('Acquired lock');
  await beat.stop();
  await running;
  await until('Python takes over', () => second.output().includes('Acquired lock'));
  await sendsOn('Python');
  await second.stop();

  const { total_run_count: runs } = JSON.parse((await redis.command('HGET', 'redbeat:a', 'meta')) as string) as {
    total_run_count: number;
  };
  // Each Python beat may have exited between recording a run and sending it. No run is sent twice.
  expect([0, 1, 2]).toContain(runs - (await sent()));
});
