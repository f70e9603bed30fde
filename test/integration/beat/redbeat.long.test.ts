/**
 * The RedBeat scheduler with a real Redis and a fake clock: only one beat sends, nothing is sent twice, and errors do
 * not stop it.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { runEntryNow, setEntryEnabled } from '../../../src/beat/manage.ts';
import { describeSchedule } from '../../../src/beat/overview.ts';
import { RedBeatKeys } from '../../../src/beat/redbeat/keys.ts';
import { RedBeat } from '../../../src/app/redbeat.ts';
import { RedBeatScheduler } from '../../../src/beat/redbeat/scheduler.ts';
import { RedBeatStore, type RawEntry } from '../../../src/beat/redbeat/store.ts';
import { createScheduler } from '../../../src/beat/schedulers.ts';
import { crontab } from '../../../src/beat/schedules/crontab.ts';
import { schedule } from '../../../src/beat/schedules/interval.ts';
import { solar } from '../../../src/beat/schedules/solar.ts';
import { Celeriac } from '../../../src/app/app.ts';
import type { Settings } from '../../../src/config/config.ts';
import { ConfigError } from '../../../src/errors.ts';
import type { RedisCommand, RedisPort } from '../../../src/redis/base/port.ts';
import { signals } from '../../../src/signals/signals.ts';
import { THRESHOLDS } from '../../../src/operations/health/thresholds.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const START = Date.UTC(2026, 0, 1, 12);
const SCHEDULE = 'redbeat::schedule';
const LOCK = 'redbeat::lock';

const server = useRedis();
let url: string;
let admin: RedisPort;
let now: number;
/** The part of `now` that comes from clock adjustments. */
let stepped: number;
let log: string[];

beforeEach(() => {
  url = server.freshDb();
  admin = testPort(url);
  now = START;
  stepped = 0;
  log = [];
});

function appOf(settings: Settings = {}): Celeriac {
  // The timeout is longer than any test, so the lock never expires by itself.
  const app = autoClose(new Celeriac('beat', { brokerUrl: url, redbeatLockTimeout: 3600, ...settings }));
  app.configure({ logger: keepingLogger(log), env: {} });
  return app;
}

async function opened(settings: Settings = {}): Promise<RedBeatScheduler> {
  const scheduler = autoClose(new RedBeatScheduler(appOf(settings), { wall: () => now, steady: () => now - stepped }));
  await scheduler.open();
  return scheduler;
}

function programs(): RedBeat {
  return autoClose(new RedBeat(appOf()));
}

async function sent(port = admin): Promise<string[]> {
  const messages = (await port.command('LRANGE', 'celery', 0, -1)) as string[];
  return messages.map((text) => (JSON.parse(text) as { headers: { task: string } }).headers.task).reverse();
}

const every = (seconds: number, task = 't'): { task: string; schedule: number } => ({ task, schedule: seconds });

async function put(name: string, definition: string, meta = '{"last_run_at": null}', score = 1): Promise<void> {
  await admin.transaction([
    ['HSET', `redbeat:${name}`, 'definition', definition, 'meta', meta],
    ['ZADD', SCHEDULE, score, `redbeat:${name}`],
  ]);
}

const definitionOf = (name: string, extra = {}): string =>
  JSON.stringify({ name, task: name, schedule: { __type__: 'interval', every: 10, relative: false }, ...extra });

describe('due entries', () => {
  test('a new entry is sent once after its first full interval, and its next run is scheduled', async () => {
    const scheduler = await opened({ beatSchedule: { a: every(4, 'a') } });
    expect(await scheduler.tick()).toBe(4);
    expect(await sent()).toEqual([]);
    now += 4000;
    expect(await scheduler.tick()).toBe(4);
    expect(await scheduler.tick()).toBe(4);
    expect(await sent()).toEqual(['a']);
    expect(await admin.command('HGET', 'redbeat:a', 'meta')).toBe(
      '{"last_run_at": {"__type__": "datetime", "year": 2026, "month": 1, "day": 1, "hour": 12, "minute": 0, "second": 4, "microsecond": 0, "timezone": "UTC"}, "total_run_count": 1}',
    );
    expect(await admin.command('ZSCORE', SCHEDULE, 'redbeat:a')).toBe(String(START / 1000 + 7));
  });

  test('the first due task is sent alone, and the rest concurrently once the broker has accepted it', async () => {
    const names = ['a', 'b', 'c', 'd'];
    const proxy = await Proxy.start(url);
    const scheduler = await opened({
      brokerUrl: proxy.url,
      redbeatRedisUrl: url,
      beatSchedule: Object.fromEntries(names.map((name) => [name, every(4, name)])),
    });
    await scheduler.tick();
    now += 4000;
    const heard: string[] = [];
    onCleanup(signals.beforeTaskPublish.connect(({ sender }) => heard.push(`send ${sender}`)));
    onCleanup(signals.afterTaskPublish.connect(({ sender }) => heard.push(`sent ${sender}`)));
    const second = proxy.hold('command', (command) => command.some((word) => word.includes('"task": "b"')));
    const tick = scheduler.tick();
    const held = await second;
    await until('the last send to begin while the second waits', () => heard.includes('send d'));
    held.pass();
    expect(await tick).toBe(4);
    // Concurrent sends reach Redis in order, but those that share a batch are confirmed together.
    expect([...heard.slice(0, 5), ...heard.slice(5).toSorted()].join()).toBe(
      'send a,sent a,send b,send c,send d,sent b,sent c,sent d',
    );
    expect(await sent()).toEqual(names);
  });

  test('an entry that never ran is sent immediately, unless it is disabled', async () => {
    await put('a', definitionOf('a'));
    await put('b', definitionOf('b', { enabled: false }));
    const scheduler = await opened();
    await scheduler.tick();
    expect(await sent()).toEqual(['a']);
  });

  test("dates in an entry's arguments and options are saved and loaded as dates", async () => {
    const redbeat = programs();
    const day = new Date(Date.UTC(2026, 6, 1, 8, 30));
    await redbeat.save({ name: 'a', task: 'a', schedule: 10, args: [day, [{ day }]], options: { expires: day } });
    const definition = (await admin.command('HGET', 'redbeat:a', 'definition')) as string;
    expect(definition).toContain('{"__type__": "datetime", "year": 2026, "month": 7, "day": 1, "hour": 8');
    expect(await redbeat.load('a')).toMatchObject({ args: [day, [{ day }]], options: { expires: day } });
  });
});

describe('when the last run times are in the future', () => {
  const DAY = 86_400_000;
  const beatSchedule = {
    a: every(4, 'a'),
    daily: { task: 'daily', schedule: crontab({ hour: 12, minute: 0 }) },
  };

  test.each([
    ['the clock was set back', (first: RedBeatScheduler) => Promise.resolve(first)],
    [
      'the previous beat had a wrong clock',
      async (first: RedBeatScheduler) => {
        await first.close();
        return opened({ beatSchedule });
      },
    ],
  ])('entries are still sent after %s', async (_why, successor) => {
    now -= 1000;
    const first = await opened({ beatSchedule });
    await first.tick();
    now += 4000;
    while ((await first.tick()) === 0);
    expect((await sent()).sort()).toEqual(['a', 'daily']);
    await admin.command('DEL', 'celery');

    now -= 3 * DAY + 60_000;
    const second = await successor(first);
    for (const end = now + 50_000; now < end; now += 1000) await second.tick();
    expect((await sent()).length).toBeGreaterThan(9);
    expect(await sent()).not.toContain('daily');
    for (const end = now + 20_000; now < end; now += 1000) await second.tick();
    expect((await sent()).filter((task) => task === 'daily')).toEqual(['daily']);
  });

  test('a daily entry is not sent twice after the clock goes back 30 seconds', async () => {
    now -= 1000;
    const scheduler = await opened({ beatSchedule });
    await scheduler.tick();
    now += 2000;
    await scheduler.tick();
    for (let second = 0; second < 60; second += 1) {
      now += second === 0 ? -30_000 : 1000;
      await scheduler.tick();
    }
    expect((await sent()).filter((task) => task === 'daily')).toEqual(['daily']);
  });
});

test('a forward clock correction after startup does not make a new entry due early', async () => {
  const scheduler = await opened({ beatSchedule: { a: every(60, 'a'), ran: every(1, 'ran') } });
  await scheduler.tick();
  now += 1000;
  await scheduler.tick();
  now += 86_400_000;
  stepped += 86_400_000;
  await scheduler.tick();
  expect(await sent()).toEqual(['ran', 'ran']);
  now += 58_000;
  await scheduler.tick();
  expect(await sent()).not.toContain('a');
  now += 1000;
  while ((await scheduler.tick()) === 0);
  expect(await sent()).toContain('a');
});

describe('several beats', () => {
  test('only the lock holder sends, and another beat takes over when the lock expires', async () => {
    const settings = { beatSchedule: { a: every(4, 'a') } };
    const [first, second] = [await opened(settings), await opened(settings)];
    await first.tick();
    await second.tick();
    now += 4000;
    await second.tick();
    expect(await sent()).toEqual([]);
    await first.tick();
    expect(await sent()).toEqual(['a']);

    now += 4000;
    await admin.command('DEL', LOCK);
    await second.tick();
    await first.tick();
    expect(await sent()).toEqual(['a', 'a']);
    expect(log).toContain(`WARNING beat: the lock ${LOCK} is lost; waiting for it`);
    now += 4000;
    await first.tick();
    expect(await sent()).toEqual(['a', 'a']);
  });

  test('a beat that loses the lock after it has read a due entry sends nothing, and logs the loss', async () => {
    const proxy = await Proxy.start(url);
    const scheduler = await opened({ brokerUrl: proxy.url, beatSchedule: { a: every(4, 'a') } });
    await scheduler.tick();
    now += 4000;
    const polled = proxy.hold('reply', (_command, reply) => reply?.includes('redbeat:a') === true);
    const tick = scheduler.tick();
    const held = await polled;
    await admin.command('SET', LOCK, 'another beat');
    held.pass();
    await tick;
    expect(await sent()).toEqual([]);
    expect(log).toContain(`WARNING beat: the lock ${LOCK} is lost; waiting for it`);
  });

  test('a beat that stops releases the lock, so another takes over immediately', async () => {
    const [first, second] = [await opened(), await opened()];
    await first.tick();
    expect(await second.tick()).toBe(5);
    await first.close();
    expect(await admin.command('EXISTS', LOCK)).toBe(0);
    await second.tick();
    expect(log.at(-1)).toBe(`INFO beat: holds the lock ${LOCK} and sends`);
  });

  test("a beat that stops does not release another beat's lock", async () => {
    const first = await opened();
    await first.tick();
    await admin.command('SET', LOCK, 'another');
    await first.close();
    expect(await admin.command('GET', LOCK)).toBe('another');
  });

  test('two beats without a lock send a due task only once', async () => {
    const settings = { beatSchedule: { a: every(4, 'a') }, redbeatLockKey: null };
    const [first, second] = [await opened(settings), await opened(settings)];
    await first.tick();
    await second.tick();
    now += 4000;
    await first.tick();
    now += 1;
    await second.tick();
    expect(await sent()).toEqual(['a']);
  });
});

describe('recording a run', () => {
  const key = 'redbeat:a';
  const lock = { key: LOCK, token: 'mine', milliseconds: 3_600_000 };
  const run = { field: 'meta', text: '{"last_run_at": null, "total_run_count": 1}', score: 5 } as const;
  let store: RedBeatStore;
  let texts: RawEntry;

  beforeEach(async () => {
    store = new RedBeatStore(admin, new RedBeatKeys('redbeat:', ':lock'), { zone: 'UTC', deadlineSeconds: null });
    await put('a', definitionOf('a'));
    texts = (await store.read('a')) as RawEntry;
    await admin.command('SET', LOCK, 'mine');
  });

  test('a repeated write succeeds, even if the lock was lost after the first attempt', async () => {
    expect(await store.write(key, texts, run, lock)).toBe('changed');
    await admin.command('SET', LOCK, 'another');
    expect(await store.write(key, texts, run, lock)).toBe('changed');
    expect(await admin.command('ZSCORE', SCHEDULE, key)).toBe('5');
  });

  test('the write fails if another beat holds the lock', async () => {
    await admin.command('SET', LOCK, 'another');
    expect(await store.write(key, texts, run, lock)).toBe('lock-lost');
  });

  test.each<[string, RedisCommand]>([
    ['edited', ['HSET', key, 'definition', definitionOf('a', { enabled: false })]],
    ['rescheduled', ['HSET', key, 'meta', '{"last_run_at": null, "total_run_count": 7}']],
    ['deleted', ['DEL', key]],
  ])('the write fails if the entry was %s after it was read', async (_how, command) => {
    await admin.command(...command);
    expect(await store.write(key, texts, run, lock)).toBe('outdated');
    expect(await admin.command('ZSCORE', SCHEDULE, key)).toBe('1');
  });
});

describe('beat_schedule', () => {
  test('entries removed from the setting are deleted from Redis, and entries saved by other programs stay', async () => {
    await put('other', definitionOf('other'));
    await (await opened({ beatSchedule: { a: every(10), b: every(10) } })).tick();
    expect(await admin.command('ZCARD', SCHEDULE)).toBe(3);
    await (await opened({ beatSchedule: { b: every(20) } })).tick();
    expect(((await admin.command('ZRANGE', SCHEDULE, 0, -1)) as string[]).toSorted()).toEqual([
      'redbeat:b',
      'redbeat:other',
    ]);
    expect(await admin.command('SMEMBERS', 'redbeat::statics')).toEqual(['b']);
    expect(await admin.command('EXISTS', 'redbeat:a')).toBe(0);
    expect(await admin.command('HGET', 'redbeat:b', 'definition')).toContain('"every": 20.0');
  });

  test("an entry's next run time survives a restart", async () => {
    const settings = { beatSchedule: { a: every(60, 'a') } };
    const first = await opened(settings);
    await first.tick();
    now += 50_000;
    await first.close();
    const second = await opened(settings);
    await second.tick();
    now += 10_000;
    await second.tick();
    expect(await sent()).toEqual(['a']);
  });

  test('a solar schedule, which RedBeat cannot store, throws ConfigError at startup', async () => {
    const sunset = { task: 'a', schedule: solar('sunset', 45, 9) };
    await expect(opened({ beatSchedule: { sunset } })).rejects.toThrow(ConfigError);
  });

  test.each(['redbeat.RedBeatScheduler', 'redbeat.schedulers:RedBeatScheduler', 'redbeat'])(
    'beat_scheduler %s selects the RedBeat scheduler',
    async (beatScheduler) => {
      const scheduler = autoClose(await createScheduler(appOf({ beatScheduler })));
      expect(scheduler).toBeInstanceOf(RedBeatScheduler);
      expect(scheduler.info).toBe(`redis -> ${url}\nlock -> ${LOCK} 1.00 hour (3600s)`);
    },
  );
});

test('unreadable entries are logged once and kept, and valid entries are still sent', async () => {
  const rule = definitionOf('rule', { schedule: { __type__: 'rrule', freq: 3 } });
  await put('rule', rule);
  await put('broken', '{"name": ');
  await put('b', definitionOf('b'));
  await admin.transaction([
    ['SET', 'redbeat:text', 'x'],
    ['ZADD', SCHEDULE, 1, 'redbeat:text'],
    ['ZADD', SCHEDULE, 1, 'redbeat:gone'],
  ]);
  const scheduler = await opened();
  for (let ticks = 0; ticks < 3; ticks += 1) await scheduler.tick();
  expect(await sent()).toEqual(['b']);
  expect(log.filter((line) => line.includes('cannot be read')).toSorted()).toEqual([
    expect.stringContaining('redbeat:broken'),
    expect.stringContaining('redbeat:rule'),
    expect.stringContaining('redbeat:text'),
  ]);
  expect(await admin.command('HGET', 'redbeat:rule', 'definition')).toBe(rule);
  expect(((await admin.command('ZRANGE', SCHEDULE, 0, -1)) as string[]).toSorted()).toEqual([
    'redbeat:b',
    'redbeat:broken',
    'redbeat:rule',
    'redbeat:text',
  ]);
});

test('an entry with an invalid last_run_at is logged, and other entries are still sent', async () => {
  const definition = definitionOf('bad', { schedule: { __type__: 'crontab' } });
  const year = { __type__: 'datetime', year: 2026, month: 1, day: 1, hour: 1e300, timezone: 0 };
  await put('bad', definition, JSON.stringify({ last_run_at: year }));
  await put('good', definitionOf('good'), undefined, 2);
  await (await opened()).tick();
  expect(await sent()).toEqual(['good']);
  expect(log).toContainEqual(expect.stringMatching(/^ERROR beat: the entry redbeat:bad cannot be read/));
});

test('the scheduler wakes at the due time of an unreadable entry, so that it misses no later entry', async () => {
  await put('rule', definitionOf('rule', { schedule: { __type__: 'rrule' } }), undefined, START / 1000 + 2);
  expect(await (await opened()).tick()).toBe(2);
});

describe('failures of the Redis that stores the schedule', () => {
  test.each([':lock', null])(
    'the scheduler restores its entries and keeps sending after FLUSHDB (lock key %s)',
    async (lockKey) => {
      const scheduler = await opened({ beatSchedule: { a: every(4, 'a') }, redbeatLockKey: lockKey });
      await scheduler.tick();
      await admin.command('FLUSHDB');
      expect(await scheduler.tick()).toBe(0);
      expect(await scheduler.tick()).toBe(4);
      now += 4000;
      await scheduler.tick();
      expect(await sent()).toEqual(['a']);
    },
  );

  test('a tick waits during a Redis restart, and the scheduler then keeps sending', async () => {
    const first = await startServer();
    const other = await opened({ redbeatRedisUrl: `${first.url}/0`, beatSchedule: { a: every(4, 'a') } });
    await other.tick();
    now += 4000;
    await first.kill();
    const ticking = other.tick();
    await until('the outage is told', () => log.some((line) => line.startsWith('ERROR beat: no access')));
    await startServer([], { port: first.port });
    await ticking;
    await until('the schedule is stored anew', async () => (await other.tick()) > 0);
    now += 4000;
    await other.tick();
    expect(await sent()).toEqual(['a']);
  });

  test('the scheduler can close while Redis is down', async () => {
    const first = await startServer();
    const scheduler = await opened({ redbeatRedisUrl: `${first.url}/0` });
    await scheduler.tick();
    await first.kill();
    const ticking = scheduler.tick();
    await until('the outage is noticed', () => log.some((line) => line.startsWith('ERROR beat: no access')));
    await scheduler.close();
    await ticking;
  });

  test('a due task is delayed while Redis is out of memory, and then sent once', async () => {
    const full = await startServer();
    const port = testPort(`${full.url}/0`);
    const scheduler = await opened({ redbeatRedisUrl: `${full.url}/0`, beatSchedule: { a: every(4, 'a') } });
    await scheduler.tick();
    now += 4000;
    await port.command('CONFIG', 'SET', 'maxmemory', 1);
    expect(await scheduler.tick()).toBe(1);
    expect(await sent()).toEqual([]);
    await port.command('CONFIG', 'SET', 'maxmemory', 0);
    await scheduler.tick();
    await scheduler.tick();
    expect(await sent()).toEqual(['a']);
  });
});

describe('when the broker is out of memory', () => {
  let broker: RedisPort;
  let settings: Settings;

  beforeEach(async () => {
    const full = await startServer();
    broker = testPort(`${full.url}/0`);
    settings = { brokerUrl: `${full.url}/0`, redbeatRedisUrl: url, beatSchedule: { a: every(4, 'a') } };
  });

  test('a due task is sent once after the broker recovers', async () => {
    const scheduler = await opened(settings);
    await scheduler.tick();
    now += 4000;
    await broker.command('CONFIG', 'SET', 'maxmemory', 1);
    expect(await scheduler.tick()).toBe(1);
    expect(await scheduler.tick()).toBe(1);
    await broker.command('CONFIG', 'SET', 'maxmemory', 0);
    await scheduler.tick();
    await scheduler.tick();
    expect(await sent(broker)).toEqual(['a']);
  });

  test('killing the beat loses no run, and records only the one that it was trying to send', async () => {
    const both = { ...settings, redbeatLockKey: null, beatSchedule: { a: every(4, 'a'), b: every(4, 'b') } };
    const killed = await opened(both);
    await killed.tick();
    now += 4000;
    await broker.command('CONFIG', 'SET', 'maxmemory', 1);
    await killed.tick();
    expect(await admin.command('HGET', 'redbeat:b', 'meta')).not.toContain('total_run_count');
    await broker.command('CONFIG', 'SET', 'maxmemory', 0);
    await (await opened(both)).tick();
    expect(await sent(broker)).toEqual(['a', 'b']);
  });

  test('a task is not sent twice if the beat stops while its retry is unanswered', async () => {
    const first = await opened(settings);
    await first.tick();
    now += 4000;
    await broker.command('CONFIG', 'SET', 'maxmemory', 1);
    await first.tick();
    await broker.command('CONFIG', 'SET', 'maxmemory', 0);
    await broker.command('CLIENT', 'PAUSE', 3_600_000, 'WRITE');
    const ticking = first.tick();
    await until('the send waits', async () =>
      /blocked_clients:1/.test(String(await broker.command('INFO', 'clients'))),
    );
    await first.close();
    await broker.command('CLIENT', 'UNPAUSE');
    await ticking;
    expect(await admin.command('HLEN', 'redbeat::pending')).toBe(1);
    await (await opened(settings)).tick();
    expect(await sent(broker)).toEqual(['a']);
  });

  test('the next beat sends the task that a stopped beat could not send', async () => {
    const first = await opened(settings);
    await first.tick();
    now += 4000;
    await broker.command('CONFIG', 'SET', 'maxmemory', 1);
    await first.tick();
    await first.close();
    await broker.command('CONFIG', 'SET', 'maxmemory', 0);
    const second = await opened(settings);
    await second.tick();
    await second.tick();
    expect(await sent(broker)).toEqual(['a']);
    expect(await admin.command('HGET', 'redbeat:a', 'meta')).toContain('"total_run_count": 1}');
  });
});

describe('the RedBeat client', () => {
  test('an entry can be saved, loaded, disabled, enabled, rescheduled and deleted', async () => {
    const redbeat = programs();
    await redbeat.save({
      name: 'a',
      task: 't',
      schedule: crontab({ hour: 6 }),
      kwargs: { k: 1 },
      options: { queue: 'q' },
    });
    expect(await redbeat.load('a')).toMatchObject({
      name: 'a',
      task: 't',
      args: [],
      kwargs: { k: 1 },
      options: { queue: 'q' },
      enabled: true,
      totalRunCount: 0,
    });
    expect(await redbeat.disable('a')).toBe(true);
    expect(await redbeat.load('a')).toMatchObject({ enabled: false });
    expect(await redbeat.enable('a')).toBe(true);
    expect(await redbeat.load('a')).toMatchObject({ enabled: true });
    expect(await redbeat.reschedule('a', new Date(START))).toBe(true);
    expect(await redbeat.load('a')).toMatchObject({ lastRunAt: START });
    expect(await redbeat.delete('a')).toBe(true);
    expect(await admin.command('KEYS', '*')).toEqual([]);
    expect(await redbeat.load('a')).toBeNull();
    expect([await redbeat.delete('a'), await redbeat.enable('a'), await redbeat.reschedule('a')]).toEqual([
      false,
      false,
      false,
    ]);
  });

  test('disable changes only the enabled flag of an entry whose schedule only Python can read', async () => {
    const rule = definitionOf('rule', { schedule: { __type__: 'rrule', freq: 3 }, args: [0], enabled: true });
    await put('rule', rule.replace('[0]', '[1.0]'));
    await programs().disable('rule');
    expect(await admin.command('HGET', 'redbeat:rule', 'definition')).toBe(
      rule.replace('[0]', '[1.0]').replace('"enabled":true', '"enabled":false'),
    );
  });

  test('an entry that only Python can read is listed, and enabling it is checked as an unknown task', async () => {
    await put('rule', definitionOf('rule', { schedule: { __type__: 'rrule', freq: 3 }, enabled: false }));
    const app = appOf({ beatScheduler: 'redbeat' });
    expect((await describeSchedule(app, THRESHOLDS.overdueMs)).entries).toMatchObject([
      { name: 'rule', task: null, schedule: 'only Python can read it', canRun: false },
    ]);
    const checked: string[] = [];
    expect(await setEntryEnabled(app, 'rule', true, (task) => void checked.push(task))).toBe(true);
    expect(checked).toEqual(['']);
    expect(await admin.command('HGET', 'redbeat:rule', 'definition')).toContain('"enabled":true');
  });

  test('saving an existing entry keeps its last run time', async () => {
    const redbeat = programs();
    await redbeat.save({ name: 'a', task: 't', schedule: schedule(10) });
    await redbeat.reschedule('a', new Date(START));
    await redbeat.save({ name: 'a', task: 'other', schedule: 20 });
    expect(await redbeat.load('a')).toMatchObject({ task: 'other', lastRunAt: START });
  });
});

describe('crontabs that Python cannot read', () => {
  const EXTENDED = `${SCHEDULE}:celeriac`;
  /** Due one minute after `START`. */
  const tokyo = { task: 'tokyo', schedule: crontab({ hour: 21, minute: 1, timezone: 'Asia/Tokyo' }) };
  const listed = (): Promise<unknown> => admin.transaction([SCHEDULE, EXTENDED].map((key) => ['ZRANGE', key, 0, -1]));

  test('are sent by one of our beats while another kind of beat holds the lock, and then by the standby', async () => {
    await admin.command('SET', LOCK, 'python');
    const settings = { beatSchedule: { tokyo, plain: every(1) } };
    const [first, second] = [await opened(settings), await opened(settings)];
    await first.tick();
    await second.tick();
    now += 60_000;
    await Promise.all([first.tick(), second.tick()]);
    expect(await sent()).toEqual(['tokyo']);
    await first.close();
    now += 86_400_000;
    await second.tick();
    expect(await sent()).toEqual(['tokyo', 'tokyo']);
  });

  test('are stored again after Redis has lost them, and deleted when the settings drop them', async () => {
    const scheduler = await opened({ beatSchedule: { tokyo } });
    await scheduler.tick();
    expect(log.join()).not.toContain('WARN');
    await admin.command('FLUSHDB');
    await scheduler.tick();
    expect(await listed()).toEqual([[], ['redbeat:tokyo']]);
    await scheduler.close();
    await (await opened()).tick();
    expect(await admin.command('KEYS', 'redbeat:*')).toEqual([LOCK]);
  });

  test('move between the two schedules with their last run', async () => {
    const redbeat = programs();
    await redbeat.save({ name: 'a', ...every(5) });
    await redbeat.reschedule('a', new Date(START));
    await redbeat.save({ name: 'a', task: 'monthly', schedule: crontab({ dayOfMonth: '15,L' }) });
    expect(await listed()).toEqual([[], ['redbeat:a']]);
    expect(await redbeat.list()).toMatchObject([{ task: 'monthly', lastRunAt: START }]);
    await redbeat.save({ name: 'a', ...every(5) });
    expect(await listed()).toEqual([['redbeat:a'], []]);
    expect(await redbeat.list()).toMatchObject([{ task: 't', lastRunAt: START }]);
  });

  test('are replaced by an entry that Python saves under their name', async () => {
    const scheduler = await opened({ beatSchedule: { a: tokyo } });
    await scheduler.tick();
    await put('a', definitionOf('a'));
    expect(await programs().list()).toMatchObject([{ task: 'a' }]);
    now += 60_000;
    await scheduler.tick();
    expect(await sent()).toEqual(['a']);
    expect(await listed()).toEqual([['redbeat:a'], []]);
  });

  test('are listed, run, disabled and deleted like the others', async () => {
    const [app, redbeat] = [appOf(), programs()];
    await redbeat.save({ name: 'a', ...tokyo });
    await admin.command('SET', LOCK, 'python');
    await admin.command('ZADD', EXTENDED, 1, 'redbeat:a');
    expect(await describeSchedule(app, THRESHOLDS.overdueMs)).toMatchObject({
      entries: [{ schedule: '<crontab: 1 21 * * * (m/h/dM/MY/d) Asia/Tokyo>' }],
      beat: { state: 'unknown', detail: expect.stringContaining('The entry a is late') },
    });
    await runEntryNow(app, 'a', () => {});
    expect(await sent()).toEqual(['tokyo']);
    await setEntryEnabled(app, 'a', false, () => {});
    expect(await admin.command('HEXISTS', 'redbeat:a', 'definition')).toBe(0);
    await put('b', definitionOf('b'), undefined, 2);
    await put('c', definitionOf('c', { schedule: { __type__: 'rrule' } }), undefined, 3);
    expect(await redbeat.list()).toMatchObject([{ name: 'a', enabled: false }, { name: 'b' }]);
    expect(await redbeat.dueTimes(2)).toMatchObject([{ name: 'a' }, { name: 'b' }]);
    expect(await redbeat.delete('a')).toBe(true);
    expect(await admin.command('EXISTS', EXTENDED)).toBe(0);
  });
});

test('a custom schedule is refused, because its isDue() would never be called', async () => {
  const custom = { isDue: () => ({ isDue: false, nextSeconds: 1 }), toJSON: () => crontab().toJSON() };
  const refusal = 'redbeat supports only intervals and crontabs, not a custom schedule';
  await expect(opened({ beatSchedule: { a: { task: 't', schedule: custom } } })).rejects.toThrow(`"a": ${refusal}`);
  await expect(programs().save({ name: 'b', task: 't', schedule: custom })).rejects.toThrow(`"b": ${refusal}`);
  expect(await programs().list()).toEqual([]);
});

test('a loaded entry can be changed and saved, and keeps a run that happened in between', async () => {
  const redbeat = programs();
  await redbeat.save({ name: 'bill', task: 'bill', schedule: crontab({ dayOfMonth: 'L' }), enabled: false });
  const loaded = await redbeat.list();
  await redbeat.reschedule('bill', new Date(START));
  for (const entry of loaded) await redbeat.save({ ...entry, args: [7] });
  expect(await redbeat.load('bill')).toMatchObject({ args: [7], enabled: false, lastRunAt: START });
});
