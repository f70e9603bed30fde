/** A beat that dies while it sends a run neither skips nor doubles it. A beat that never resumes counts as dead. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import type { Scheduler } from '../../../src/beat/scheduler.ts';
import type { Settings } from '../../../src/config/config.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { signals } from '../../../src/signals/signals.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';

const HOUR = 3_600_000;
const [LOCK, PENDING] = ['redbeat::lock', 'redbeat::pending'];
const MOMENTS = ['beforeTaskPublish', 'afterTaskPublish'] as const;
type Kind = typeof FileScheduler | typeof RedBeatScheduler;

const server = useRedis();
let admin: RedisPort;
let settings: Settings;
let now: number;
let log: string[];

const hourly = (options = {}): Settings => ({ beatSchedule: { a: { task: 'a', schedule: '0 * * * *', options } } });

beforeEach(() => {
  const brokerUrl = server.freshDb();
  admin = testPort(brokerUrl);
  settings = { brokerUrl, beatScheduleFilename: join(tempFolder(), 'runs'), redbeatLockTimeout: 3600, ...hourly() };
  now = Date.UTC(2026, 0, 1, 12);
  log = [];
});

async function ticked(Kind: Kind): Promise<Scheduler> {
  const app = autoClose(new Celeriac('beat', settings));
  app.configure({ logger: keepingLogger(log), env: {} });
  const scheduler = autoClose(new Kind(app, { wall: () => now, steady: () => now }));
  await scheduler.open();
  while ((await scheduler.tick()) === 0);
  return scheduler;
}

/** Freezes a beat in its first run, and expires its lock. Returns a function that lets it finish the tick. */
async function freeze(Kind: Kind, moment: (typeof MOMENTS)[number]): Promise<() => Promise<unknown>> {
  const scheduler = await ticked(Kind);
  now += HOUR;
  let ticking: Promise<number>;
  const resume = await new Promise<() => void>((frozen) => {
    const disconnect = signals[moment].connect(() => {
      disconnect();
      return new Promise<void>(frozen);
    });
    ticking = scheduler.tick();
  });
  await admin.command('DEL', LOCK);
  return () => {
    resume();
    return ticking;
  };
}

const queued = (): Promise<unknown> => admin.command('LLEN', 'celery');
const errors = (): string[] => log.filter((line) => line.startsWith('ERROR'));

describe.each([
  ['the schedule file', FileScheduler],
  ['redbeat', RedBeatScheduler],
])('with %s', (_name, Kind) => {
  test.each(MOMENTS)('a run is queued once if beat dies in %s, and the next run follows', async (moment) => {
    await freeze(Kind, moment);
    const next = await ticked(Kind);
    expect([await queued(), await admin.command('EXISTS', PENDING)]).toEqual([1, 0]);
    now += HOUR;
    await next.tick();
    expect([await queued(), errors()]).toEqual([2, []]);
  });

  test.each(MOMENTS)('a death in %s does not cost a run that became due before the next start', async (moment) => {
    await freeze(Kind, moment);
    now += 1.5 * HOUR;
    await ticked(Kind);
    expect(await queued()).toBe(2);
  });

  test('a beat that was only stalled does not repeat the run that its successor has sent', async () => {
    const resume = await freeze(Kind, 'beforeTaskPublish');
    const next = await ticked(Kind);
    now += HOUR;
    await next.tick();
    await resume();
    expect(await queued()).toBe(2);
  });

  test('an unsent run is skipped once beat_cron_starting_deadline has passed', async () => {
    settings = { ...settings, beatCronStartingDeadline: 60 };
    await freeze(Kind, 'beforeTaskPublish');
    now += HOUR + 1000;
    await ticked(Kind);
    expect(await queued()).toBe(1);
  });

  test('many runs share one mark', async () => {
    const scheduler = await ticked(Kind);
    for (let runs = 0; runs < 5; runs += 1) {
      now += HOUR;
      await scheduler.tick();
    }
    expect(await queued()).toBe(5);
    expect(await admin.command('KEYS', 'celeriac:sent:*')).toHaveLength(1);
  });
});

describe('redbeat never sends twice', () => {
  test.each(MOMENTS)('after a death in %s, a standby finishes the run while Python holds the lock', async (moment) => {
    await freeze(RedBeatScheduler, moment);
    // Python decides by these two values, so it does not send the run.
    expect(await admin.command('HGET', 'redbeat:a', 'meta')).toMatch(/"hour": 13,.*"total_run_count": 1\}$/);
    expect(await admin.command('ZSCORE', 'redbeat::schedule', 'redbeat:a')).toBe(String((now + HOUR) / 1000 - 1));
    await admin.command('SET', LOCK, 'python');
    await ticked(RedBeatScheduler);
    expect([await queued(), await admin.command('EXISTS', PENDING)]).toEqual([1, 0]);
  });

  test("a standby leaves the lock holder's pending run alone", async () => {
    await freeze(RedBeatScheduler, 'beforeTaskPublish');
    const [run] = (await admin.command('HVALS', PENDING)) as [string];
    await admin.command('SET', LOCK, (JSON.parse(run) as { owner: string }).owner);
    await ticked(RedBeatScheduler);
    expect([await queued(), await admin.command('HLEN', PENDING)]).toEqual([0, 1]);
  });

  test('two beats without a lock that find a run due in the same millisecond send it once', async () => {
    settings = { ...settings, redbeatLockKey: null };
    const beats = [await ticked(RedBeatScheduler), await ticked(RedBeatScheduler)];
    now += HOUR;
    await Promise.all(beats.map((beat) => beat.tick()));
    expect(await queued()).toBe(1);
  });

  test('a pending run whose mark may have expired is logged and not sent', async () => {
    await freeze(RedBeatScheduler, 'afterTaskPublish');
    await admin.command('DEL', 'celery', ...((await admin.command('KEYS', 'celeriac:sent:*')) as string[]));
    now += 25 * HOUR;
    await ticked(RedBeatScheduler);
    expect([await queued(), errors()]).toEqual([1, [expect.stringMatching(/sent a as task .* too late/)]]);
  });

  test('a pending run is logged and not sent if the ACL forbids marks', async () => {
    const own = await startServer();
    admin = testPort(`${own.url}/0`);
    await admin.command('ACL', 'SETUSER', 'b', 'on', '>b', '+@all', '&*', '~celery*', '~_kombu*', '~redbeat:*');
    settings = { ...settings, brokerUrl: `${own.url.replace('//', '//b:b@')}/0` };
    await freeze(RedBeatScheduler, 'afterTaskPublish');
    await ticked(RedBeatScheduler);
    expect([await queued(), errors()]).toEqual([1, [expect.stringMatching(/not sent again: Redis forbids/)]]);
  });

  test('a pending broadcast is logged and not sent', async () => {
    const taskQueues = { all: { exchange: 'all', exchange_type: 'fanout' } };
    settings = { ...settings, taskQueues, ...hourly({ queue: 'all' }) };
    await freeze(RedBeatScheduler, 'afterTaskPublish');
    await ticked(RedBeatScheduler);
    expect(errors()).toEqual([expect.stringMatching(/not sent again: a fanout exchange/)]);
  });

  test('an unreadable pending run is logged and removed', async () => {
    await admin.command('HSET', PENDING, 'x', '{', 'y', 'null');
    await ticked(RedBeatScheduler);
    expect([errors().length, await admin.command('EXISTS', PENDING)]).toEqual([2, 0]);
  });
});
