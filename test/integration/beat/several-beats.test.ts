/** Beats with schedule files of their own send each run once, and a beat without a file goes on from Redis. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import { readReports, startReporting } from '../../../src/beat/reports.ts';
import type { Settings } from '../../../src/config/config.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { signals } from '../../../src/signals/signals.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const HOUR = 3_600_000;
const COPIES = 'celeriac:beats:entry:*';

const server = useRedis();
let brokerUrl: string;
let admin: RedisPort;
let now: number;
let stepped: number;
let log: string[];

beforeEach(() => {
  brokerUrl = server.freshDb();
  admin = testPort(brokerUrl);
  now = Date.UTC(2026, 0, 1, 12, 30);
  stepped = 0;
  log = [];
});

const entry = (fields = {}): Settings => ({ beatSchedule: { a: { task: 'a', schedule: '0 * * * *', ...fields } } });
const newFile = (): Settings => ({ beatScheduleFilename: join(tempFolder(), 'runs') });
const queued = (queue = 'celery'): Promise<unknown> => admin.command('LLEN', queue);
const copies = async (): Promise<string[]> => (await admin.command('KEYS', COPIES)) as string[];

async function tick(...beats: FileScheduler[]): Promise<void> {
  await Promise.all(
    beats.map(async (beat) => {
      while ((await beat.tick()) === 0);
    }),
  );
}

/** Starts a beat, by default with a new file. */
async function start(settings = entry(), name = 'shop'): Promise<FileScheduler> {
  const app = autoClose(new Celeriac(name, { brokerUrl, taskPublishRetry: false, ...newFile(), ...settings }));
  app.configure({ logger: keepingLogger(log), env: {} });
  const beat = autoClose(new FileScheduler(app, { wall: () => now, steady: () => now - stepped }));
  await beat.open();
  await tick(beat);
  return beat;
}

describe('two beats', () => {
  test.each([
    ['a crontab', {}],
    ['an interval', { schedule: 3600 }],
    ['a function as an argument', { args: [() => Math.random()] }],
  ])('send each run once, with %s, and either goes on alone', async (_what, fields) => {
    const [one, other] = [await start(entry(fields)), await start(entry(fields))];
    let published = 0;
    onCleanup(signals.beforeTaskPublish.connect(() => void (published += 1)));
    for (const beats of [[one, other], [other, one], [one], [other], [one, other]]) {
      now += HOUR;
      await tick(...beats);
    }
    expect([await queued(), published]).toEqual([5, 5]);
  });

  test('send each run once after the clock was set back', async () => {
    const beats = [await start(), await start()];
    for (const step of [0, -24 * HOUR, 0]) {
      [now, stepped] = [now + step, stepped + step];
      for (const beat of beats) await tick(beat);
      now += HOUR;
      for (const beat of beats) await tick(beat);
    }
    expect(await queued()).toBe(3);
  });

  test.each<[string, Settings, string?]>([
    ['app', entry(), 'blog'],
    ['name', { beatSchedule: { b: { task: 'a', schedule: '0 * * * *' } } }],
    ['task', entry({ task: 'b' })],
    ['args', entry({ args: ['us'] })],
    ['kwargs', entry({ kwargs: { region: 'us' } })],
    ['headers', entry({ options: { headers: { tenant: 7 } } })],
    ['queue', entry({ options: { queue: 'other' } })],
    ['default queue', { ...entry(), taskDefaultQueue: 'other' }],
    ['route', { ...entry(), taskRoutes: { a: { queue: 'other' } } }],
    ['schedule', entry({ schedule: '1 * * * *' })],
    ['time zone', { ...entry(), timezone: 'Asia/Tokyo' }],
  ])('both send entries that differ in their %s', async (_what, settings, name = 'shop') => {
    const beats = [await start(), await start(settings, name)];
    now += HOUR;
    await tick(...beats);
    expect(Number(await queued()) + Number(await queued('other'))).toBe(2);
  });

  test.each(['beforeTaskPublish', 'afterTaskPublish'] as const)(
    'queue a run once if one dies in %s',
    async (moment) => {
      const [dying, other] = [await start(), await start()];
      now += HOUR;
      await new Promise<void>((frozen) => {
        const disconnect = signals[moment].connect(() => {
          disconnect();
          frozen();
          return new Promise<void>(() => undefined);
        });
        void dying.tick();
      });
      await tick(other);
      expect(await queued()).toBe(moment === 'afterTaskPublish' ? 1 : 0);
      now += 5000;
      await tick(other);
      expect(await queued()).toBe(1);
      now += HOUR;
      await tick(other);
      expect(await queued()).toBe(2);
    },
  );
});

describe('a beat without a file', () => {
  test('sends an interval that is longer than the life of each beat', async () => {
    const counts: unknown[] = [];
    for (let hour = 0; hour < 7; hour += 1, now += HOUR) {
      await (await start(entry({ schedule: 3 * 3600 }))).close();
      counts.push(await queued());
    }
    expect(counts).toEqual([0, 0, 0, 1, 1, 1, 2]);
  });

  test('does not send a crontab that a beat with a file has moved to an earlier hour', async () => {
    const file = newFile();
    await (await start({ ...entry({ schedule: '0 13 * * *' }), ...file })).close();
    now += HOUR;
    await (await start({ ...entry({ schedule: '0 13 * * *' }), ...file })).close();
    now += 23 * HOUR;
    const moved = entry({ schedule: '0 9 * * *' });
    const beats = [await start({ ...moved, ...file }), await start(moved)];
    expect(await queued()).toBe(1);
    now += 21 * HOUR;
    await tick(...beats);
    expect(await queued()).toBe(2);
  });

  test('waits for Redis, also across a restart', async () => {
    const own = await startServer();
    await own.stop();
    const [reachable, file] = [brokerUrl, newFile()];
    await start();
    now += HOUR;
    await (await start({ ...entry(), ...file, brokerUrl: own.url })).close();
    expect(log).toContainEqual(expect.stringMatching(/^ERROR beat: Connection error/u));
    await start({ ...entry(), ...file, brokerUrl: reachable });
    expect(await queued()).toBe(1);
  });

  test('does not keep a beat with a file from sending a run after Redis has lost its data', async () => {
    const file = newFile();
    await (await start({ ...entry(), ...file })).close();
    await admin.command('FLUSHDB');
    now += HOUR;
    await start();
    await start({ ...entry(), ...file });
    expect(await queued()).toBe(1);
  });
});

describe('a nightly entry that has missed a run, in a beat without a file,', () => {
  const nightly = (fields = {}): Settings => entry({ schedule: '0 3 * * *', ...fields });

  /** Runs a beat that reports its state, as the command does. Returns a function that stops it. */
  async function deploy(settings: Settings): Promise<() => Promise<void>> {
    const beat = await start(settings);
    const app = autoClose(new Celeriac('shop', { brokerUrl }));
    const stopReporting = startReporting(app, () => beat.status());
    onCleanup(stopReporting);
    const reported = (isRunning: boolean): Promise<void> =>
      until('its report', async () => {
        const [report] = await readReports(app);
        return report?.reportedAt === now && report.isRunning === isRunning;
      });
    // A stop waits only briefly, for its connection and for its reply.
    await reported(true);
    return async () => {
      await tick(beat);
      await Promise.all([beat.close(), stopReporting()]);
      await reported(false);
    };
  }

  async function runFor(hours: number, settings: Settings): Promise<void> {
    const stop = await deploy(settings);
    now += hours * HOUR;
    await stop();
  }

  beforeEach(() => {
    const clock = jest.spyOn(Date, 'now').mockImplementation(() => now);
    onCleanup(() => clock.mockRestore());
  });

  test.each<[string, Settings]>([
    ['removed', {}],
    ['given other arguments', nightly({ args: [2], options: { queue: 'other' } })],
    ['given another hour', nightly({ schedule: '0 4 * * *', options: { queue: 'other' } })],
  ])('waits for the next night if it was %s meanwhile', async (_how, between) => {
    for (const settings of [nightly(), between, between]) await runFor(8, settings);
    await runFor(1, nightly());
    await runFor(1, nightly());
    expect(await queued()).toBe(0);
    await runFor(14, nightly());
    expect(await queued()).toBe(1);
  });

  test('is sent if no beat was running', async () => {
    for (const hours of [1, 1]) await runFor(hours, nightly());
    now += 22 * HOUR;
    await start(nightly());
    expect(await queued()).toBe(1);
  });

  test("is sent if another region's beat comes back first from the same deploy", async () => {
    await runFor(14.4, nightly());
    now += HOUR / 6;
    await runFor(0.02, nightly({ options: { queue: 'other' } }));
    await start(nightly());
    expect(await queued()).toBe(1);
  });

  test.each([
    ['is still down', false],
    ['comes back first', true],
  ])('is sent if a beat with other entries was down with its own, and %s', async (_when, isBack) => {
    const stopOwn = await deploy(nightly());
    now += HOUR;
    await stopOwn();
    await runFor(1, {});
    now += 22 * HOUR;
    if (isBack) await runFor(0.02, {});
    await start(nightly());
    expect(await queued()).toBe(1);
  });

  /** Starts a beat that keeps running, and lets time pass. */
  async function leaveRunning(hours: number, settings: Settings): Promise<void> {
    await deploy(settings);
    now += hours * HOUR;
  }

  test('is sent if a beat with other entries has come back from the same deploy before it was due', async () => {
    await runFor(14.45, nightly());
    await leaveRunning(0.1, {});
    await start(nightly());
    expect(await queued()).toBe(1);
  });

  test('waits for the next night if the beat without it is still running', async () => {
    await runFor(1, nightly());
    await leaveRunning(22, {});
    await start(nightly());
    expect(await queued()).toBe(0);
  });

  test('is sent if a beat with other entries was running beside its own', async () => {
    const stopOther = await deploy({});
    now += HOUR;
    await runFor(1, nightly());
    now += 22 * HOUR;
    await stopOther();
    await start(nightly());
    expect(await queued()).toBe(1);
  });
});

test('an entry that comes back to a file starts over, whatever Redis has', async () => {
  const file = newFile();
  for (const settings of [entry(), {}, entry(), entry()]) {
    await (await start({ ...settings, ...file })).close();
    now += settings.beatSchedule === undefined ? 5 * HOUR : 1000;
  }
  expect(await queued()).toBe(0);
});

test('a copy expires after 7 days, and a running beat renews or restores it', async () => {
  const beat = await start();
  const [key = ''] = await copies();
  for (const damage of [
    ['EXPIRE', key, 100],
    ['DEL', key],
    ['SET', key, '{'],
  ] as const) {
    await admin.pipeline([damage]);
    now += 300_000;
    await tick(beat);
    expect(await admin.command('TTL', key)).toBeCloseTo(7 * 86_400, -2);
    expect(await admin.command('GET', key)).toBe(`{"lastRunAt":${Date.UTC(2026, 0, 1, 12, 30)},"totalRunCount":0}`);
  }
});

test('a beat that may not use the keys warns once, and sends', async () => {
  const own = await startServer();
  admin = testPort(own.url);
  await admin.command('ACL', 'SETUSER', 'b', 'on', '>b', '+@all', '&*', '~celery*', '~_kombu*');
  brokerUrl = own.url.replace('//', '//b:b@');
  const beat = await start();
  now += HOUR;
  await tick(beat);
  expect(await queued()).toBe(1);
  expect(log.filter((line) => /^(?:WARNING|ERROR)/u.test(line))).toEqual([expect.stringContaining(COPIES)]);
});

test('a beat with eager tasks needs no Redis', async () => {
  const app = autoClose(new Celeriac('shop', { brokerUrl, taskAlwaysEager: true, ...newFile(), ...entry() }));
  let runs = 0;
  app.task('a', () => void (runs += 1));
  const beat = new FileScheduler(app, { wall: () => now, steady: () => now });
  await beat.open();
  now += HOUR;
  await tick(beat);
  await until('the task has run', () => runs === 1);
  expect(await admin.command('DBSIZE')).toBe(0);
});
