/** The order in which wait lists release messages, and the cost of a message that does not run. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Places } from '../../../../src/broker/places/places.ts';
import { inspectLimits } from '../../../../src/features/admission/limits/inspect-limits.ts';
import { declareLimits, type LimitConfig } from '../../../../src/features/admission/limits/limit-config.ts';
import type { AdmissionRequest } from '../../../../src/features/admission/limits/scripts.ts';
import type { WaitLists, WaitListsOptions } from '../../../../src/features/admission/limits/wait-lists.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';
import { parseLimitConfig } from '../../../../src/features/admission/limits/options.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { openLines, stand } from '../../../support/lines.ts';
import { seededRandom } from '../../../support/random.ts';
import { until } from '../../../support/until.ts';
import { admissionKeys } from '../../../../src/features/admission/keys.ts';

const keys = new BrokerKeys();
const RAN = { hasRun: true, comesAgain: false };
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  await redis.command('HSET', keys.member('w'), 'node', 'w');
});

async function open(limits: Record<string, LimitConfig>, options: Partial<WaitListsOptions> = {}): Promise<WaitLists> {
  await declareLimits(redis, keys, new Map(Object.entries(limits)));
  return autoClose(openLines(url, redis, options));
}

const take = (lines: WaitLists) => lines.take('w', ['celery'], 100, 1e6);
const takeFields = async (lines: WaitLists): Promise<string[]> => (await take(lines)).map(({ field }) => field);
const leftovers = async (): Promise<string[]> =>
  ((await redis.command('KEYS', 'celeriac:*')) as string[]).filter((key) =>
    /:(?:lines?|queues|running|kept|waiting|slots)\b/u.test(key),
  );

/** Runs the waiting messages, and returns their fields in the order in which they started. */
async function drain(lines: WaitLists, most = Infinity): Promise<string[]> {
  const order: string[] = [];
  for (let started; order.length < most && (started = await take(lines)).length > 0;) {
    order.push(...started.map(({ field }) => field));
    for (const { permit } of started) if (permit) await lines.permits.releaseAndWait(permit, RAN);
  }
  return order;
}

describe('fairBy under a concurrency limit', () => {
  const of = (customer: string) => ({ limitKeys: [`turns/celery:${customer}`, 'api'] });

  test("tasks of different customers start in rotation, each customer's tasks stay in order, and no keys remain in Redis", async () => {
    const lines = await open({ api: { concurrency: 1 } });
    for (const field of ['a1', 'a2', 'a3', 'a4', 'a5']) await stand(lines, redis, field, of('a'));
    expect(await drain(lines, 1)).toEqual(['a1']);
    for (const field of ['b1', 'b2', 'c1']) await stand(lines, redis, field, of(field.charAt(0)), false);
    expect((await inspectLimits(redis, keys, ['celery'], () => false))['api']?.waiting).toEqual({ '*': 7 });
    expect(await drain(lines)).toEqual(['a2', 'b1', 'c1', 'a3', 'b2', 'a4', 'a5']);
    expect(await leftovers()).toEqual([]);
  });

  test('an overflow list that format 15 has marked as ready is blocked again, and its tasks stay in order', async () => {
    const lines = await open({ api: { concurrency: 1 } });
    for (const field of ['a1', 'a2', 'a3', 'a4']) await stand(lines, redis, field, of('a'));
    const [running] = await take(lines);
    const [key, overflow] = ['celeriac:lines:celery', 'behind/3:apiturns/celery:a'];
    expect(await redis.command('ZADD', key, 'XX', 'CH', 0, overflow)).toBe(1);
    expect([await takeFields(lines), await redis.command('ZCOUNT', key, '-inf', 0)]).toEqual([[], 0]);
    if (running?.permit) await lines.permits.releaseAndWait(running.permit, RAN);
    expect([await drain(lines), await leftovers()]).toEqual([['a2', 'a3', 'a4'], []]);
  });
});

test('a message asks again if its permit was released as stale before the reply arrived', async () => {
  const lines = await open({ api: { concurrency: 2 } });
  await lines.permits.onStale('w', ['w/1']);
  const results: boolean[] = [];
  await stand(lines, redis, 'slow', 'api', false, '{}', (starts) => results.push(starts));
  await until('one permit', async () => String(await redis.command('HKEYS', admissionKeys.permits(keys, 'w'))) === '2');
  expect([results, [...lines.permits.inUse()]]).toEqual([[true], ['w/2']]);
});

test('a new message does not overtake one from the wait list if both replies arrive together', async () => {
  const own = testPort(url);
  let calls = 0;
  const tokens = { borrow: () => ((calls += 1), new Map()), refund: () => undefined, msUntilToken: () => 0 };
  const lines = await open({ api: { concurrency: 2 } }, { redis: own, tokens });
  await take(lines);
  await stand(lines, redis, 'waiting', 'api');
  const order: string[] = [];
  const steps = [
    own.command('BLPOP', 'gate', 0),
    takeFields(lines).then((fields) => order.push(...fields)),
    stand(lines, redis, 'new', 'api', false, '{}', (starts) => starts && order.push('new')),
  ];
  await until('both calls to be sent', () => calls === 4);
  await redis.command('LPUSH', 'gate', 'open');
  await Promise.all(steps);
  expect(order).toEqual(['waiting', 'new']);
});

describe('priorities', () => {
  /** The digit after a field's first letter is its priority. */
  async function standAll(lines: WaitLists, fields: string, more: Partial<AdmissionRequest> = {}): Promise<void> {
    for (const field of fields.split(' '))
      await stand(lines, redis, field, { limitKeys: ['api'], priority: Number(field[1]), ...more });
  }

  test.each([
    ['a limit', ['api']],
    ['a turn', ['turns/celery:a']],
  ])('tasks that wait for %s start by priority step, and in order within a step', async (_, limitKeys) => {
    const lines = await open({ api: { concurrency: 1 } });
    await standAll(lines, 'a9 b5 c9 d0 e3 f2 g6', { limitKeys });
    expect(await drain(lines)).toEqual(['d0', 'f2', 'b5', 'e3', 'g6', 'a9', 'c9']);
    expect(await leftovers()).toEqual([]);
  });

  test('tasks that wait for a token of rateLimit start by priority', async () => {
    let count = 0;
    const tokens = { borrow: () => new Map([['t', count]]), refund: () => undefined, msUntilToken: () => 0 };
    const lines = await open({ api: { concurrency: 10 } }, { tokens });
    await standAll(lines, 'a9 b3 c9 d0 e3');
    count = 10;
    expect(await drain(lines)).toEqual(['d0', 'b3', 'e3', 'a9', 'c9']);
  });

  test('redelivered tasks stay ahead of more urgent ones', async () => {
    const lines = await open({ api: { concurrency: 1 } });
    await standAll(lines, 'a0 b9');
    await standAll(lines, 'r9 s9', { isFirst: true });
    await standAll(lines, 'c0');
    expect(await drain(lines)).toEqual(['s9', 'r9', 'a0', 'c0', 'b9']);
  });

  test('keepOrder ignores priorities', async () => {
    const lines = await open({ api: { concurrency: 1 } });
    await standAll(lines, 'a9 b0 c3', { ordered: 'api' });
    expect(await drain(lines)).toEqual(['a9', 'b0', 'c3']);
  });

  test("a customer's urgent tasks pass its own, and gain it no turn", async () => {
    const lines = await open({ api: { concurrency: 1 } });
    await standAll(lines, 'a9 b9 c9', { limitKeys: ['turns/celery:one', 'api'] });
    await standAll(lines, 'x9 y9 u0 v0', { limitKeys: ['turns/celery:two', 'api'] });
    expect(await drain(lines, 1)).toEqual(['a9']);
    await standAll(lines, 'd0 e0', { limitKeys: ['turns/celery:one', 'api'] });
    expect(await drain(lines)).toEqual(['u0', 'b9', 'v0', 'd0', 'x9', 'e0', 'y9', 'c9']);
  });

  test.each([
    [100, 5, 100],
    [10_000, 2000, 10_000],
    [10_001, 1000, 10_001],
    [10_001, 1001, 11_002],
  ])('behind %i tasks of its priority and with %i less urgent ones, a task has %i ahead', async (same, less, ahead) => {
    const lines = await open({ api: { concurrency: 1 } });
    const list = keys.waitList('celery', 'api');
    const fill = `for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[1], cmsgpack.pack({ ARGV[2] .. i, 'api', p = ARGV[2] + 0 })) end`;
    await redis.command('EVAL', fill, 1, list, same, 3);
    await redis.command('EVAL', fill, 1, list, less, 9);
    await standAll(lines, 'b3 a0');
    const items = (await redis.command('LRANGE', list, 0, -1)) as string[];
    expect(items).toHaveLength(same + less + 2);
    expect(['a0', 'b3'].map((field) => items.findIndex((item) => item.includes(field)))).toEqual([0, ahead + 1]);
  });
});

describe('only tasks that run count against a limit', () => {
  const hourly = { api: parseLimitConfig('limits', { rate: '1/h' }) };

  test('an expired message stops waiting without using a slot of the limit', async () => {
    const lines = await open(hourly);
    await stand(lines, redis, 'expires', { limitKeys: ['api'], expiresAtMs: Date.now() + 3_600_000 });
    await stand(lines, redis, 'lives', 'api');
    const passHour = `
      local item = cmsgpack.unpack(redis.call('LINDEX', KEYS[1], 0))
      item.expires = item.expires - 3601
      redis.call('LSET', KEYS[1], 0, cmsgpack.pack(item))`;
    await redis.command('EVAL', passHour, 1, keys.waitList('celery', 'api'));
    const started = await take(lines);
    expect(started.map(({ field, permit }) => [field, permit !== null])).toEqual([
      ['expires', false],
      ['lives', true],
    ]);
  });

  test.each([
    [false, ['second']],
    [true, []],
  ])("a task's rate limit token is refunded only if it did not run (hasRun: %s)", async (hasRun, next) => {
    const lines = await open(hourly);
    for (const field of ['first', 'second', 'third']) await stand(lines, redis, field, 'api');
    const [first] = await take(lines);
    await lines.permits.releaseAndWait(first?.permit as string, { hasRun, comesAgain: false });
    expect(await takeFields(lines)).toEqual(next);
  });

  test('a worker skips waiting tasks that it has not registered, and they keep their order', async () => {
    const limits = { api: { concurrency: 2 } };
    const [lines, other] = [await open(limits), await open(limits, { tasks: ['other'] })];
    for (const field of ['o1', 'o2']) await stand(other, redis, field, { limitKeys: ['api'], task: 'other' });
    await stand(lines, redis, 'own', 'api');
    expect(await drain(lines)).toEqual(['own']);
    expect(await drain(other)).toEqual(['o1', 'o2']);
  });

  test('a task that no worker has registered stops waiting without using up the rate limit', async () => {
    const lines = await open(hourly, { isUnknownEverywhere: () => true });
    await stand(lines, redis, 'removed', { limitKeys: ['api'], task: 'removed' });
    expect(await take(lines)).toEqual([]);
    expect(await take(lines)).toMatchObject([{ field: 'removed', permit: null }]);
    expect(await redis.command('EXISTS', admissionKeys.rate(keys, 'api'))).toBe(0);
  });
});

describe('keepOrder', () => {
  const change = (id: string, limitKeys = ['doc:d']) => ({ id, limitKeys, ordered: limitKeys.at(-1) as string });

  test("the concurrency slot reserved for a retry is released if the retry's message is gone", async () => {
    const lines = await open({ doc: { concurrency: 1 } });
    for (const id of ['1', '2']) await stand(lines, redis, id, change(id));
    const [first] = await take(lines);
    await lines.permits.releaseAndWait(first?.permit as string, { hasRun: true, comesAgain: true });
    expect(await take(lines)).toEqual([]);
    await redis.command('ZADD', admissionKeys.retainedChecks(keys), 0, '1');
    await lines.maintain();
    expect(await drain(lines)).toEqual(['2']);
    expect(await leftovers()).toEqual([]);
  });

  test("a dead worker's task stays ahead of later tasks, even if a worker polls for waiting tasks before it is requeued", async () => {
    const lines = await open({ doc: { concurrency: 1 } });
    for (const id of ['1', '2']) await stand(lines, redis, id, change(id));
    await take(lines);
    await (
      await open(
        {},
        {
          channel: { instance: 'survivor', queues: ['celery'], poll: () => undefined, checkUnsorted: () => undefined },
        },
      )
    ).maintain();
    expect(await take(lines)).toEqual([]);
    await stand(lines, redis, '1 again', change('1'));
    expect(await drain(lines)).toEqual(['1 again', '2']);
  });

  test.each([1, 2, 3])(
    'order is kept with fairBy, a second limit and retries, and a purge leaves no keys (seed %i)',
    async (seed) => {
      const random = seededRandom(seed);
      const lines = await open({ doc: { concurrency: 1 }, shared: { concurrency: 2 } });
      const docOf = (id: string): number => Number(id) % 4;
      const send = async (field: string): Promise<void> => {
        const id = field.replace(/\++$/u, '');
        await stand(lines, redis, field, change(id, [`turns/celery:${docOf(id) % 3}`, 'shared', `doc:${docOf(id)}`]));
      };
      const running: { field: string; permit: string | null }[] = [];
      const [retries, done]: [string[], string[]] = [[], []];
      for (let sent = 0, step = 0; done.length < 40; step += 1) {
        expect(step).toBeLessThan(2000);
        const move = random.below(4);
        if (move === 0 && sent < 40) await send(String(sent++));
        if (move === 1) running.push(...(await lines.take('w', ['celery'], 1 + random.below(3), 1e6)));
        if (move === 2 && retries.length > 0) await send(retries.shift() as string);
        expect(running.length).toBeLessThanOrEqual(2);
        const ended = move === 3 ? running.shift() : undefined;
        if (ended === undefined) continue;
        const comesAgain = random.below(3) === 0;
        await lines.permits.releaseAndWait(ended.permit as string, { hasRun: true, comesAgain });
        if (comesAgain) retries.push(`${ended.field}+`);
        else done.push(ended.field.replace(/\++$/u, ''));
      }
      for (const doc of [0, 1, 2, 3]) {
        const own = done.filter((id) => docOf(id) === doc).map(Number);
        expect(own).toEqual(own.toSorted((a, b) => a - b));
      }
      for (const id of ['40', '41', '44']) await send(id);
      await new Places(redis, { keys, prioritySteps: [0] }).purge(['celery']);
      for (const id of ['40', '41']) await redis.command('ZADD', admissionKeys.retainedChecks(keys), 0, id);
      await lines.maintain();
      expect([await drain(lines), await leftovers()]).toEqual([[], []]);
    },
  );
});

describe('unused limits', () => {
  const NOTHING = { hasWaiting: false, hasExpired: false, hasSeenPython: false };
  const countMaintenances = (lines: WaitLists): number =>
    Array.from({ length: 12 }).filter(() => lines.needsMaintenance(NOTHING)).length;

  async function openIdle(): Promise<WaitLists> {
    const lines = await open({}, { limitConfigs: new Map([['api', { concurrency: 1 }]]) });
    await take(lines);
    expect([countMaintenances(lines), countMaintenances(lines)]).toEqual([6, 1]);
    return lines;
  }

  test.each(['hasWaiting', 'hasExpired'])('a check that reports %s causes a poll and a maintenance', async (flag) => {
    const lines = await openIdle();
    expect(lines.needsMaintenance({ ...NOTHING, [flag]: true })).toBe(true);
    expect(lines.dueAt).toBe(0);
  });

  test('the first message restores a limit that Redis has lost, and a waiting one keeps up the maintenance', async () => {
    const lines = await openIdle();
    for (const field of ['first', 'second']) await stand(lines, redis, field, { limitKeys: ['api'] });
    const started = await take(lines);
    expect(started.map(({ field }) => field)).toEqual(['first']);
    expect(countMaintenances(lines)).toBe(12);
  });
});
