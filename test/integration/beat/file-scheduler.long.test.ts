/** The file scheduler with a fake clock, sending to a real Redis. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Clocks } from '../../../src/beat/clock-jumps.ts';
import { readEntries } from '../../../src/beat/entries.ts';
import { FileScheduler } from '../../../src/beat/file-scheduler.ts';
import type { Schedule } from '../../../src/beat/schedules/schedule.ts';
import { Beat } from '../../../src/beat/service.ts';
import { Celeriac } from '../../../src/app/app.ts';
import type { Settings } from '../../../src/config/config.ts';
import { signals } from '../../../src/signals/signals.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, tempFolder, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { readGolden } from '../../support/recorded.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const START = Date.UTC(2026, 0, 1, 12);

const server = useRedis();
let url: string;
let admin: RedisPort;
let folder: string;
/** The wall clock time. Both elapsed time and clock adjustments change it. */
let now: number;
let stepped: number;
const clocks: Clocks = { wall: () => now, steady: () => now - stepped };
let log: string[];

beforeEach(() => {
  url = server.freshDb();
  admin = testPort(url);
  folder = tempFolder();
  now = START;
  stepped = 0;
  log = [];
});

function appOf(settings: Settings): Celeriac {
  const app = autoClose(
    new Celeriac('beat', { brokerUrl: url, beatScheduleFilename: join(folder, 'schedule'), ...settings }),
  );
  app.configure({ logger: keepingLogger(log), env: {} });
  return app;
}

async function opened(settings: Settings): Promise<FileScheduler> {
  const scheduler = new FileScheduler(appOf(settings), clocks);
  await scheduler.open();
  return scheduler;
}

/** Ticks until no entry is due, and returns the seconds until the next one. */
async function tickAll(scheduler: FileScheduler): Promise<number> {
  for (;;) {
    const seconds = await scheduler.tick();
    if (seconds > 0) return seconds;
  }
}

const sent = async (queue = 'celery'): Promise<string[]> => {
  const messages = (await admin.command('LRANGE', queue, 0, -1)) as string[];
  return messages.map((text) => (JSON.parse(text) as { headers: { task: string } }).headers.task).reverse();
};

const every = (schedule: number, task = 't'): { task: string; schedule: number } => ({ task, schedule });

test('a new entry is sent after its first full interval, and then once per interval', async () => {
  const scheduler = await opened({ beatSchedule: { a: every(10, 'a'), b: every(15, 'b') } });
  expect(await tickAll(scheduler)).toBe(10);
  expect(await sent()).toEqual([]);
  now += 10_000;
  expect(await tickAll(scheduler)).toBe(5);
  now += 10_000;
  expect(await tickAll(scheduler)).toBe(10);
  expect(await sent()).toEqual(['a', 'b', 'a']);
  expect(log).toContain('INFO Scheduler: Sending due task b (b)');
});

test('tasks that are due at the same time are sent concurrently and in order', async () => {
  const heard: string[] = [];
  onCleanup(signals.beforeTaskPublish.connect(({ sender }) => heard.push(`send ${sender}`)));
  onCleanup(signals.afterTaskPublish.connect(({ sender }) => heard.push(`sent ${sender}`)));
  const scheduler = await opened({ beatSchedule: { a: every(10, 'a'), b: every(10, 'b') } });
  now += 10_000;
  expect(await scheduler.tick()).toBe(0);
  expect(heard).toEqual(['send a', 'send b', 'sent a', 'sent b']);
  expect(await sent()).toEqual(['a', 'b']);
});

test('the scheduler sleeps at most beat_max_loop_interval, or five minutes by default', async () => {
  const beatSchedule = { a: every(1000) };
  expect(await (await opened({ beatSchedule })).tick()).toBe(300);
  expect(await (await opened({ beatSchedule, beatMaxLoopInterval: 7 })).tick()).toBe(7);
  expect(await (await opened({})).tick()).toBe(300);
});

describe('after a restart', () => {
  test('an overdue entry is sent once, a new entry waits for its interval, and a removed entry is deleted', async () => {
    const first = await opened({ beatSchedule: { a: every(60, 'a'), gone: every(60, 'gone') } });
    now += 60_000;
    await tickAll(first);
    await first.close();
    now += 600_000;
    const second = await opened({ beatSchedule: { a: every(120, 'changed'), fresh: every(60, 'fresh') } });
    await tickAll(second);
    expect(await sent()).toEqual(['a', 'gone', 'changed']);
    expect(second.entries.map(({ name, totalRunCount }) => [name, totalRunCount])).toEqual([
      ['a', 2],
      ['fresh', 0],
    ]);
    expect(readFileSync(join(folder, 'schedule'), 'utf8')).not.toContain('gone');
  });

  test('a beat that was killed while it slept sends nothing twice', async () => {
    const settings = { beatSchedule: { a: every(60) } };
    const killed = await opened(settings);
    now += 60_000;
    await tickAll(killed);
    await tickAll(await opened(settings));
    expect(await sent()).toHaveLength(1);
  });

  test('a changed time zone resets the last run times', async () => {
    const beatSchedule = { a: every(60) };
    await opened({ beatSchedule });
    now += 60_000;
    const moved = await opened({ beatSchedule, timezone: 'Europe/Rome' });
    expect(await tickAll(moved)).toBe(60);
    expect(log).toContain("WARNING Reset: Timezone changed from 'UTC' to 'Europe/Rome'");
  });
});

test('beat_sync_every saves the schedule file partway through a batch of due tasks', async () => {
  const beatSchedule = { a: every(10), b: every(10), c: every(10) };
  const scheduler = await opened({ beatSchedule, beatSyncEvery: 2 });
  const counted = (): number =>
    [...readFileSync(join(folder, 'schedule'), 'utf8').matchAll(/"totalRunCount":1/g)].length;
  now += 10_000;
  await scheduler.tick();
  expect(counted()).toBe(2);
});

test('a missed crontab run is skipped if it is older than beat_cron_starting_deadline', async () => {
  const beatSchedule = { a: { task: 't', schedule: '0 13 * * *' } };
  const settings = { beatSchedule, beatCronStartingDeadline: 60 };
  await opened(settings);
  now = Date.UTC(2026, 0, 1, 13, 2);
  await tickAll(await opened(settings));
  expect(await sent()).toEqual([]);
  await tickAll(await opened({ beatSchedule }));
  expect(await sent()).toHaveLength(1);
});

describe('changes of the system clock', () => {
  const HOUR = 3_600_000;
  const step = (ms: number): void => {
    now += ms;
    stepped += ms;
  };
  const MINUTES = 60_000;
  /** Advances the time by `ms`, and returns each task that was sent with its wall clock time. */
  const during = async (scheduler: FileScheduler, ms: number): Promise<string[]> => {
    const runs: string[] = [];
    for (const end = now + ms; ;) {
      const wakesAt = now + (await tickAll(scheduler)) * 1000;
      for (const task of await sent()) runs.push(`${task} ${new Date(now).toISOString().slice(11, 16)}`);
      await admin.command('DEL', 'celery');
      now = Math.min(wakesAt, end);
      if (wakesAt > end) return runs;
    }
  };
  const beatSchedule = {
    half: every(1800, 'half'),
    quarterly: { task: 'quarterly', schedule: '*/15 * * * *' },
    daily: { task: 'daily', schedule: '5 12 * * *' },
    weekly: { task: 'weekly', schedule: '5 12 * * thu' },
  };

  test('going back an hour neither repeats a daily task nor pauses frequent tasks', async () => {
    const scheduler = await opened({ beatSchedule });
    expect(await during(scheduler, 40 * MINUTES)).toEqual([
      'daily 12:05',
      'weekly 12:05',
      'quarterly 12:15',
      'half 12:30',
      'quarterly 12:30',
    ]);
    step(-HOUR);
    expect(await during(scheduler, 50 * MINUTES)).toEqual([
      'quarterly 11:45',
      'quarterly 12:00',
      'half 12:10',
      'quarterly 12:15',
      'quarterly 12:30',
    ]);
  });

  test('going back five seconds is logged and repeats no task', async () => {
    const scheduler = await opened({ beatSchedule });
    now += 15 * MINUTES;
    await tickAll(scheduler);
    await admin.command('DEL', 'celery');
    step(-5000);
    expect(await during(scheduler, 14 * MINUTES)).toEqual([]);
    expect(log).toContain('INFO beat: the clock went back by 5.0 seconds');
  });

  test('daily and weekly tasks keep running after the clock goes back a year', async () => {
    const scheduler = await opened({ beatSchedule });
    await during(scheduler, 10 * MINUTES);
    step(-365 * 24 * HOUR);
    const runs = await during(scheduler, 7 * 24 * HOUR);
    expect(runs.filter((run) => run === 'daily 12:05')).toHaveLength(7);
    expect(runs.filter((run) => run === 'weekly 12:05')).toHaveLength(1);
  });

  test('a forward jump right after startup does not make new entries due', async () => {
    const scheduler = await opened({ beatSchedule });
    now += MINUTES;
    step(20 * 24 * HOUR);
    expect(await during(scheduler, 20 * MINUTES)).toEqual(['daily 12:05', 'quarterly 12:15']);
    // The corrected times survive a restart.
    await scheduler.close();
    expect(await during(await opened({ beatSchedule }), 10 * MINUTES)).toEqual(['half 12:30', 'quarterly 12:30']);
  });

  test('a forward jump, as after a suspend, sends each missed task once', async () => {
    const scheduler = await opened({ beatSchedule });
    await during(scheduler, 31 * MINUTES);
    step(8 * 24 * HOUR);
    const runs = await during(scheduler, MINUTES);
    expect(runs.sort()).toEqual(['daily 12:31', 'half 12:31', 'quarterly 12:31', 'weekly 12:31']);
  });

  test('last run times survive a start with the clock at 1970 and its later correction', async () => {
    const first = await opened({ beatSchedule });
    await during(first, 10 * MINUTES);
    await first.close();
    const restartedAt = now;
    now = 0;
    const second = await opened({ beatSchedule });
    expect(await during(second, MINUTES)).toEqual([]);
    step(restartedAt);
    expect(await during(second, MINUTES)).toEqual([]);
  });
});

test.each([
  [
    'throws',
    () => {
      throw new Error('no moon');
    },
  ],
  ['returns NaN', () => ({ isDue: false, nextSeconds: NaN })],
])('a custom schedule that %s is logged, and other entries are still sent', async (_what, isDue) => {
  const own: Schedule = { isDue, toJSON: () => ({}) };
  const scheduler = await opened({ beatSchedule: { bad: { task: 'bad', schedule: own }, good: every(10, 'good') } });
  now += 10_000;
  expect(await tickAll(scheduler)).toBe(10);
  expect(await sent()).toEqual(['good']);
  expect(log).toContain('ERROR beat: the schedule of bad failed; checking it again in 300 seconds');
});

describe('saving the schedule file', () => {
  const path = (): string => join(folder, 'schedule');
  const counted = (): number => [...readFileSync(path(), 'utf8').matchAll(/"totalRunCount":1/g)].length;

  test('runs are saved even if a task is due on every tick', async () => {
    const scheduler = await opened({ beatSchedule: { a: every(10), b: every(11) } });
    now += 10_000;
    await scheduler.tick();
    expect(counted()).toBe(0);
    now += 1_000;
    await scheduler.tick();
    expect(counted()).toBe(1);
    expect(readFileSync(path(), 'utf8')).toMatch(/"b":\{[^}]*"pending"/);
  });

  test('a run is saved if the scheduler closes while the task is being sent', async () => {
    const closing = (): string => {
      void scheduler.close();
      return 'x';
    };
    const scheduler = await opened({ beatSchedule: { a: { ...every(10), args: [closing] } } });
    now += 10_000;
    await scheduler.tick();
    expect(counted()).toBe(1);
  });

  test('a failed save is retried once the file can be written again', async () => {
    const scheduler = await opened({ beatSchedule: { a: every(10) } });
    rmSync(folder, { recursive: true });
    now += 10_000;
    await tickAll(scheduler);
    mkdirSync(folder);
    await tickAll(scheduler);
    expect(counted()).toBe(1);
  });
});

test('an entry with unserializable arguments is logged, and other entries are still sent', async () => {
  const beatSchedule = {
    bad: { task: 'bad', schedule: 10, args: [Symbol('x')] },
    good: every(10, 'good'),
  };
  const scheduler = await opened({ beatSchedule });
  now += 10_000;
  expect(await tickAll(scheduler)).toBe(10);
  expect(await sent()).toEqual(['good']);
  expect(log).toContainEqual(expect.stringMatching(/^ERROR Message Error: Couldn't apply scheduled task bad: /));
});

test("functions in an entry's args and kwargs are called when the task is sent", async () => {
  let count = 0;
  const next = (): number => (count += 1);
  const scheduler = await opened({
    beatSchedule: { a: { task: 't', schedule: 1, args: [next], kwargs: { k: next } } },
  });
  now += 1_000;
  await tickAll(scheduler);
  const [message = ''] = (await admin.command('LRANGE', 'celery', 0, -1)) as string[];
  const { body } = JSON.parse(message) as { body: string };
  expect(JSON.parse(Buffer.from(body, 'base64').toString())).toMatchObject([[1], { k: 2 }, {}]);
});

test('a task stays due while the broker is down, and is sent when the broker returns', async () => {
  const own = await startServer();
  const app = appOf({ brokerUrl: own.url, beatSchedule: { a: every(10) }, taskPublishRetry: false });
  const scheduler = new FileScheduler(app, clocks);
  await scheduler.open();
  await own.stop();
  now += 10_000;
  expect(await tickAll(scheduler)).toBe(1);
  now += 1_000;
  expect(await tickAll(scheduler)).toBe(1);
  expect(scheduler.entries).toMatchObject([{ lastRunAt: START, totalRunCount: 0 }]);
  expect(log).toContainEqual(expect.stringMatching(/^ERROR beat: Connection error: .*Trying again in 1 seconds\.\.\./));
  await startServer([], { port: own.port });
  await until('it is sent', async () => {
    now += 1_000;
    await tickAll(scheduler);
    return scheduler.entries[0]?.totalRunCount === 1;
  });
});

describe('task messages', () => {
  interface Run {
    kind: string;
    label: string;
    commands: { cmd: string; args: [string, { envelope: Envelope }] }[];
  }
  interface Envelope {
    headers: Record<string, unknown>;
    properties: Record<string, unknown>;
  }

  /** Removes the fields that vary between messages or senders. */
  const lasting = (envelope: Envelope): unknown => {
    const { id, root_id, lang, origin, expires, ...headers } = envelope.headers;
    const { correlation_id, reply_to, delivery_tag, ...properties } = envelope.properties;
    expect([root_id, correlation_id]).toEqual([id, id]);
    expect([lang, origin, reply_to, delivery_tag].every((value) => typeof value === 'string')).toBe(true);
    return { ...envelope, headers: { ...headers, expires: typeof expires }, properties };
  };

  test("the scheduler sends the same messages as Celery's beat", async () => {
    const [run] = readGolden<Run>('beat.jsonl').filter(({ kind }) => kind === 'beat-run');
    const recorded = (run?.commands ?? []).filter(({ cmd }) => cmd === 'LPUSH').slice(0, 3);
    const app = appOf({
      beatSchedule: {
        'every-second': { task: 't.add', schedule: 1, args: [16, 16] },
        unregistered: { task: 'node.only.task', schedule: 1.1, args: null },
        'every-2s-options': {
          task: 't.echo',
          schedule: 1.2,
          args: ['x'],
          kwargs: { k: 1 },
          options: { queue: 'q2', priority: 6, expires: 30, headers: { h: 'v' } },
        },
      },
    });
    app.task('t.add', (x: number, y: number) => x + y);
    app.task('t.echo', (value: unknown, k: number) => [value, k]);
    const scheduler = new FileScheduler(app, clocks);
    await scheduler.open();
    now += 1_200;
    await tickAll(scheduler);
    const entryOf = (task: unknown) => readEntries(app).find((entry) => entry.task === task)?.name;
    for (const { args } of recorded) {
      const [key, { envelope }] = args;
      const message = (await admin.command('RPOP', key)) as string;
      // Since 5.7, Celery adds `celery_beat_task`, and leaves `ignore_result` of an unregistered task to the worker.
      const isByName = envelope.headers['task'] === 'node.only.task';
      const { ignore_result: recordedIgnores } = envelope.headers;
      const ignores = isByName ? null : recordedIgnores;
      const marked = {
        ...envelope,
        headers: {
          ...envelope.headers,
          ignore_result: ignores,
          celery_beat_task: true,
          periodic_task_name: entryOf(envelope.headers['task']),
        },
      };
      expect(lasting(JSON.parse(message) as Envelope)).toEqual(lasting(marked));
    }
    expect(recorded).toHaveLength(3);
  });
});

describe('the Beat class', () => {
  test('a beat emits its init signals, sends tasks until it is stopped, and saves the run count', async () => {
    const heard: string[] = [];
    onCleanup(signals.beatInit.connect(({ instance }) => heard.push(`init ${instance.scheduler}`)));
    onCleanup(signals.beatEmbeddedInit.connect(() => heard.push('embedded')));
    const app = appOf({ beatSchedule: { a: every(0.01) } });
    const beat = new Beat(app, new FileScheduler(app), { isEmbedded: true, stopTimeoutMs: 60_000 });
    onCleanup(() => beat.stop());
    const running = beat.run();
    await until('several are sent', async () => (await sent()).length > 2);
    await beat.stop();
    await running;
    const count = (await sent()).length;
    const { entries } = JSON.parse(readFileSync(join(folder, 'schedule'), 'utf8')) as {
      entries: Record<string, { totalRunCount: number }>;
    };
    expect(entries['a']?.totalRunCount).toBe(count);
    expect(heard).toEqual(['init celery.beat.PersistentScheduler', 'embedded']);
    expect(log[0]).toBe('INFO beat: Starting...');
    expect(log).toContain('INFO beat: Shutting down...');
  });

  test('a beat warns at its start if the time zone data is old', async () => {
    const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.UTC(2100, 0));
    const scheduler = stubbornScheduler();
    const beat = autoClose(new Beat(appOf({}), scheduler, { stopTimeoutMs: 1 }));
    void beat.run();
    await until('the first tick', () => scheduler.ticks() > 0);
    clock.mockRestore();
    expect(log).toContainEqual(expect.stringMatching(/^WARNING beat: Node.js has time zone data of 20\d\d/));
  });

  test('stop() returns after its timeout if a tick is stuck', async () => {
    const app = appOf({ beatSchedule: { a: every(0.01) } });
    const stuck = stubbornScheduler();
    const beat = new Beat(app, stuck, { stopTimeoutMs: 1 });
    void beat.run();
    await until('it ticks', () => stuck.ticks() > 0);
    await beat.stop();
  });

  test('run() does nothing after stop()', async () => {
    const app = appOf({});
    const beat = new Beat(app, new FileScheduler(app));
    await beat.stop();
    await beat.run();
    expect(log).not.toContain('INFO beat: Starting...');
  });

  test("run() rejects with the scheduler's error for an invalid entry", async () => {
    const app = appOf({ beatSchedule: { a: { task: 't' } } });
    const beat = new Beat(app, new FileScheduler(app));
    await expect(beat.run()).rejects.toThrow('entry "a"');
    await beat.stop();
  });
});

/** Returns a scheduler whose tick never finishes, as if the broker did not accept its message. */
function stubbornScheduler(): ConstructorParameters<typeof Beat>[1] & { ticks: () => number } {
  let ticks = 0;
  return {
    displayName: 'stubborn',
    info: '',
    maxIntervalSeconds: 1,
    open: () => Promise.resolve(),
    tick: () => {
      ticks += 1;
      return new Promise(() => undefined);
    },
    close: () => Promise.resolve(),
    ticks: () => ticks,
  };
}
