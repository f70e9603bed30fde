/** The round trips of limited tasks, and the script call that releases a permit and takes the next waiting message. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { declareLimits } from '../../../../src/features/admission/limits/limit-config.ts';
import { RELEASE_PERMITS, START_WAITING } from '../../../../src/features/admission/limits/scripts.ts';
import type { WaitLists } from '../../../../src/features/admission/limits/wait-lists.ts';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac, type TaskOptions } from '../../../../src/index.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { openLines, stand } from '../../../support/lines.ts';
import { startLockstep } from '../../../support/lockstep.ts';
import { calls, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

function appOf(redisUrl: string, settings: object = {}): Celeriac {
  const app = new Celeriac('test', { brokerUrl: redisUrl, resultBackend: redisUrl, ...settings });
  app.configure({ logger: keepingLogger() });
  return app;
}

async function send(count: number): Promise<void> {
  const client = autoClose(appOf(url));
  for (let n = 0; n < count; n += 1) await client.sendTask('quick', { args: [n] });
}

describe('a backlog of tasks that do nothing', () => {
  /** How often each permit or slot is used. */
  const CYCLES = 16;

  interface Width {
    readonly atOnce: number;
    readonly concurrency: number;
  }

  /** Returns the round trips from one use of a permit or slot to the next. */
  async function roundTrips(options: TaskOptions, { atOnce, concurrency }: Width, body: (n: number) => unknown) {
    await send(CYCLES * atOnce);
    const relay = await startLockstep(url);
    const app = appOf(relay.url);
    const startRounds: number[] = [];
    app.task('quick', options, (n: number) => {
      startRounds.push(relay.rounds.length);
      return body(n);
    });
    await testWorker(app, { concurrency }).start();
    await until('all to have run', () => startRounds.length === CYCLES * atOnce);
    const cycles = startRounds.slice(atOnce).map((round, i) => round - (startRounds[i] as number));
    // The median, because the worker's start and its periodic checks lengthen a few cycles.
    return cycles.toSorted((a, b) => a - b)[Math.floor(cycles.length / 2)];
  }

  /**
   * Returns a task body that ends once `count` tasks have started. Without it, a busy machine puts tasks out of step: a
   * preempted handler looks CPU-bound to the pool, which then yields before it starts the others.
   */
  function endingTogether(count: number): () => Promise<void> {
    const ends: (() => void)[] = [];
    return () =>
      new Promise((resolve) => {
        if (ends.push(resolve) === count) for (const end of ends.splice(0)) end();
      });
  }

  test.each<[string, TaskOptions, Width]>([
    ['a limit of 1', { limits: { concurrency: 1 } }, { atOnce: 1, concurrency: 10 }],
    ['a limit of 1, on a worker with one slot', { limits: { concurrency: 1 } }, { atOnce: 1, concurrency: 1 }],
    ['a limit of 5', { limits: { concurrency: 5 } }, { atOnce: 5, concurrency: 25 }],
    ['keepOrder', { acksLate: true, limits: { concurrency: 1, keepOrder: true } }, { atOnce: 1, concurrency: 10 }],
    ['a rate that is not reached', { limits: { rate: '100000/s' } }, { atOnce: 5, concurrency: 5 }],
  ])('takes at most three round trips per task under %s, if they end together', async (_, options, width) => {
    expect(await roundTrips(options, width, endingTogether(width.atOnce))).toBeLessThanOrEqual(3);
  });

  test('takes at most four round trips per task under a limit of 5, if they are out of step', async () => {
    const blockOnce = (n: number): void => {
      if (n === 5) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    };
    const width = { atOnce: 5, concurrency: 25 };
    expect(await roundTrips({ limits: { concurrency: 5 } }, width, blockOnce)).toBeLessThanOrEqual(4);
  });
});

describe('a worker that hands on a permit', () => {
  const ORDERED = { acksLate: true, limits: { concurrency: 1, keepOrder: true } };
  const handsOn = (command: readonly string[]): boolean =>
    calls(START_WAITING)(command) && command.some((word) => word.includes('"finished"'));
  let proxy: Proxy;
  let log: string[];

  beforeEach(async () => {
    proxy = await Proxy.start(url);
    log = [];
    await send(6);
  });

  async function start(): Promise<void> {
    const app = appOf(proxy.url, { celeriacRecoveryInterval: 0.2 });
    const onSuccess = async (): Promise<void> => {
      log.push(`hook, ${String(await redis.command('GET', 'celeriac:running:quick'))} running`);
    };
    app.task('quick', { ...ORDERED, onSuccess }, (n: number) => void log.push(`task ${n}`));
    await testWorker(app).start();
  }

  async function expectAllInOrder(): Promise<void> {
    await until('all to have run', () => log.length >= 12);
    expect(log).toEqual([0, 1, 2, 3, 4, 5].flatMap((n) => [`task ${n}`, 'hook, 1 running']));
    await until('no permit to be left', async () => (await redis.command('EXISTS', 'celeriac:running:quick')) === 0);
  }

  test('does so only after the result is stored, the hooks have run and the message is acknowledged', async () => {
    const holding = proxy.hold('command', handsOn);
    await start();
    const held = await holding;
    const results = (await redis.command('KEYS', 'celery-task-meta-*')) as string[];
    expect(log).toHaveLength(2 * results.length);
    expect(await redis.command('HLEN', keys.unacked)).toBe(await redis.command('ZCARD', keys.waiting('celery')));
    held.pass();
    await expectAllInOrder();
  });

  test.each(['command', 'reply'] as const)('keeps the limit and the order if the %s is lost', async (instant) => {
    const lost = proxy.lose(instant, handsOn);
    await start();
    await lost;
    await expectAllInOrder();
  });

  test('keeps the limit and the order if Redis has forgotten the script', async () => {
    const holding = proxy.hold('command', handsOn);
    await start();
    const held = await holding;
    await redis.command('SCRIPT', 'FLUSH');
    held.pass();
    await expectAllInOrder();
  });
});

describe('the release of a finished task', () => {
  let proxy: Proxy;
  let lines: WaitLists;
  let onPoll: () => void;
  let permit: string;

  const take = () => lines.take('w', ['celery'], 100, 1e6);
  const running = () => redis.command('GET', 'celeriac:running:api');

  /** Releases `permit`, and polls as the fetcher would. Returns the fields that the poll has taken. */
  function handOn(): Promise<string[]> {
    return new Promise<Awaited<ReturnType<typeof take>>>((resolve) => {
      onPoll = () => {
        onPoll = () => undefined;
        resolve(take());
      };
      lines.permits.handOn(permit);
    }).then((taken) => taken.map(({ field }) => field));
  }

  beforeEach(async () => {
    proxy = await Proxy.start(url);
    onPoll = () => undefined;
    await redis.command('HSET', keys.member('w'), 'node', 'w');
    await declareLimits(redis, keys, new Map([['api', { concurrency: 1 }]]));
    const channel = { instance: 'w', queues: ['celery'], poll: () => onPoll(), checkUnsorted: () => undefined };
    lines = openLines(url, testPort(proxy.url), { channel });
    for (const field of ['a', 'b', 'c']) await stand(lines, redis, field, 'api');
    permit = (await take())[0]?.permit as string;
  });

  test('shares one script call with the start of the next', async () => {
    proxy.fail(calls(RELEASE_PERMITS));
    expect(await handOn()).toEqual(['b']);
    expect([await running(), await redis.command('HLEN', 'celeriac:slots:w')]).toEqual(['1', 1]);
  });

  test('frees nothing more if it is repeated', async () => {
    await handOn();
    expect([await handOn(), await running()]).toEqual([[], '1']);
  });

  test('does not wait for a fetcher that does not poll', async () => {
    lines.permits.handOn(permit);
    await until('the permit to be free', async () => (await running()) === null);
  });

  test('is sent again on its own if the poll fails', async () => {
    proxy.fail(calls(START_WAITING));
    await expect(handOn()).rejects.toThrow('refused by the test');
    await until('the permit to be free', async () => (await running()) === null);
  });

  test("leaves the permit free if a task in another worker's queue waits for it too", async () => {
    await redis.command('SADD', 'celeriac:queues:api', 'other');
    expect([await handOn(), await running()]).toEqual([[], null]);
    expect(lines.dueAt).toBe(0);
    expect((await take()).map(({ field }) => field)).toEqual(['b']);
  });
});
