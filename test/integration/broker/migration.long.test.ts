/** Migrating messages from one Redis to another loses none, at whichever step a failure occurs. */
import { afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { requeueAbandoned } from '../../../src/broker/places/abandoned.ts';
import { migrate, type MigrationOptions } from '../../../src/broker/admin/migration.ts';
import { HOLD_QUEUED, READ_LIST_PAGE } from '../../../src/broker/admin/scripts.ts';
import { ACK, REQUEUE } from '../../../src/broker/holding/scripts.ts';
import { HOLD_DEFERRED } from '../../../src/broker/places/scripts.ts';
import { brokerSettings, type BrokerSettings } from '../../../src/broker/base/settings.ts';
import { Celeriac } from '../../../src/index.ts';
import type { WaitLists } from '../../../src/features/admission/limits/wait-lists.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { openLines, stand } from '../../support/lines.ts';
import { launch } from '../../support/processes.ts';
import { calls, Proxy, pushes, type Held, type Instant, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const celery = { name: 'celery', exchange: 'celery', exchangeType: 'direct', routingKey: 'celery' } as const;
const server = useRedis();
let from: string;
let source: RedisPort;
let destination: RedisPort;
let before: Proxy;
let after: Proxy;
let log: string[];

beforeAll(async () => {
  from = server.freshDb();
  const to = server.freshDb();
  source = testPort(from);
  destination = testPort(to);
  before = await Proxy.start(from);
  after = await Proxy.start(to);
});
beforeEach(async () => {
  log = [];
  for (const redis of [source, destination]) await redis.command('FLUSHDB');
  for (const script of [READ_LIST_PAGE, HOLD_QUEUED, HOLD_DEFERRED, ACK, REQUEUE])
    await source.command('SCRIPT', 'LOAD', script.lua);
});
afterEach(() => {
  for (const proxy of [before, after]) proxy.disarm();
});

const settingsOf = (url: string): BrokerSettings =>
  brokerSettings(new Celeriac('migration', { broker_url: url }).config, 'write');

function run(overrides: Partial<MigrationOptions> = {}): Promise<number> {
  return migrate({
    source: settingsOf(before.url),
    destination: settingsOf(after.url),
    queues: [celery],
    renamed: new Map(),
    isMove: true,
    isWanted: () => true,
    limit: Infinity,
    idleSeconds: 0,
    signal: new AbortController().signal,
    logger: keepingLogger(log),
    nodename: 'migrate@test',
    leaseSeconds: 60,
    onArrived: () => undefined,
    ...overrides,
  });
}

const message = (id: string, properties = {}): string => envelope({ headers: { task: 'tasks.add', id } }, properties);

async function push(...ids: string[]): Promise<void> {
  for (const id of ids) await source.command('LPUSH', 'celery', message(id));
}

/** Adds messages to a limit's wait list. Their tags are random, so they do not reveal the order. */
async function lineUp(ids: readonly string[]): Promise<WaitLists> {
  await source.command('HSET', keys.member('w'), 'node', 'w');
  const lines = openLines(from, source);
  for (const id of ids) await stand(lines, source, randomUUID(), 'api', true, message(id));
  await lines.idle();
  // Age the messages, then let maintenance protect them from the visibility sweep.
  const waiting = (await source.command('ZRANGE', keys.waiting('celery'), 0, -1)) as string[];
  for (const key of [keys.waiting('celery'), keys.unackedIndex])
    await source.command('ZADD', key, ...waiting.flatMap((tag) => [1, tag]));
  await lines.maintain();
  return lines;
}

/** Returns the task ids in a list, in the order of consumption. */
async function idsIn(redis: RedisPort, list = 'celery'): Promise<string[]> {
  const raws = (await redis.command('LRANGE', list, 0, -1)) as string[];
  return raws.map((raw) => (JSON.parse(raw) as { headers: { id: string } }).headers.id).reverse();
}

async function expectNothingHeld(): Promise<void> {
  const left = (await source.command('KEYS', '*')) as string[];
  expect(left.filter((key) => /^unacked|:(held|parked|member)/u.test(key))).toEqual([]);
}

const numbered = (count: number): string[] => Array.from({ length: count }, (_each, i) => String(i));

describe.each(['command', 'reply'] as Instant[])('when a disconnect loses a %s during a migration', (instant) => {
  test.each([
    ['reading', READ_LIST_PAGE],
    ['taking', HOLD_QUEUED],
    ['acknowledging', ACK],
  ])('each message arrives once if the loss occurs while %s it', async (_what, script) => {
    await push('a', 'b', 'c');
    const lost = before.lose(instant, calls(script));
    expect(await run()).toBe(3);
    await lost;
    expect(await idsIn(destination)).toEqual(['a', 'b', 'c']);
    expect(await idsIn(source)).toEqual([]);
    await expectNothingHeld();
  });

  test('each message arrives once if the loss occurs while sending it', async () => {
    await push('a', 'b', 'c');
    const lost = after.lose(instant, pushes());
    expect(await run()).toBe(3);
    await lost;
    expect(await idsIn(destination)).toEqual(['a', 'b', 'c']);
    expect(await idsIn(source)).toEqual([]);
    await expectNothingHeld();
  });
});

const deaths: readonly (readonly [string, () => Proxy, Instant, Matcher, (there: string[]) => void])[] = [
  ['after taking the messages', () => before, 'reply', calls(HOLD_QUEUED), (there) => expect(there).toEqual([])],
  ['before sending the messages', () => after, 'command', pushes(), (there) => expect(there).toEqual([])],
  ['after sending the messages', () => after, 'reply', pushes(), (there) => expect(there).toContain('a')],
  ['before acknowledging the messages', () => before, 'command', calls(ACK), (there) => expect(there).toHaveLength(3)],
];

test.each(deaths)(
  'if migrate is killed %s, recovery requeues them at the source in order',
  async (_when, proxy, instant, matches, expectThere) => {
    await push('a', 'b', 'c');
    const held: Promise<Held> = proxy().hold(instant, matches);
    const env = { ...process.env, CELERIAC_LEASE_SECONDS: '1' };
    const command = await launch(process.execPath, [main, 'migrate', '-a', before.url, after.url], env, null);
    const trapped = await held;
    expect(await idsIn(source)).toEqual([]);
    await command.kill();
    trapped.cut();
    const leases = async (): Promise<string[]> =>
      ((await source.command('ZRANGE', keys.members, 0, -1, 'WITHSCORES')) as string[]).filter(
        (_text, i) => i % 2 === 1,
      );
    await until('its lease has run out', async () => Number((await leases())[0]) <= Math.floor(Date.now() / 1000));
    const settings = settingsOf(before.url);
    const logger = keepingLogger(log);
    expect(await requeueAbandoned({ redis: source, settings, logger, quarantineMaxLength: 10 })).toBe(3);
    expect(await idsIn(source)).toEqual(['a', 'b', 'c']);
    expectThere(await idsIn(destination));
    await expectNothingHeld();
  },
);

test('a message that the destination rejects returns to its source queue, and the migration fails', async () => {
  await push('a', 'b');
  await source.command('LPUSH', 'celery', message('refused', { priority: 9 }));
  await push('c');
  await destination.command('SET', keys.list('celery', 9), 'x');
  await expect(run()).rejects.toThrow('WRONGTYPE');
  expect(await idsIn(source)).toEqual(['refused']);
  expect(await idsIn(destination)).toEqual(['a', 'b', 'c']);
  await expectNothingHeld();
});

test('a migration with a filter and a limit moves only the selected messages, and leaves the rest unchanged', async () => {
  await push(...numbered(500));
  const isOdd = (id: unknown): boolean => Number(id) % 2 === 1;
  const untouched = (await source.command('LRANGE', 'celery', 0, -1)) as string[];
  expect(await run({ isWanted: ({ headers }) => isOdd(headers['id']), limit: 230 })).toBe(230);
  const expected = numbered(500).filter(isOdd).slice(0, 230);
  expect(await idsIn(destination)).toEqual(expected);
  expect(await idsIn(source)).toEqual(numbered(500).filter((id) => !expected.includes(id)));
  const left = (await source.command('LRANGE', 'celery', 0, -1)) as string[];
  expect(left.every((raw) => untouched.includes(raw))).toBe(true);
});

test('a migration calls LREM once per page of messages, not once per message', async () => {
  // Use a dedicated server, so that the command statistics cover only this test.
  const own = await startServer();
  const port = testPort(`${own.url}/0`);
  for (const id of numbered(600)) await port.command('LPUSH', 'celery', message(id));
  const isWanted: MigrationOptions['isWanted'] = ({ headers }) => Number(headers['id']) >= 400;
  expect(await run({ source: settingsOf(`${own.url}/0`), isWanted })).toBe(200);
  const stats = (await port.command('INFO', 'commandstats')) as string;
  // One call for the page, and one for the permission check at the start.
  expect(stats).toContain('cmdstat_lrem:calls=2,');
});

test('a migration skips messages that workers consume meanwhile, and moves the rest, including duplicates', async () => {
  await push('a', 'b', 'stays', 'c', 'c', 'd');
  const held = before.hold('command', calls(HOLD_QUEUED));
  const running = run({ isWanted: ({ headers }) => headers['id'] !== 'stays' });
  const trapped = await held;
  expect(await source.command('RPOP', 'celery', 2)).toHaveLength(2);
  trapped.pass();
  expect(await running).toBe(3);
  expect(await idsIn(destination)).toEqual(['c', 'c', 'd']);
  expect(await idsIn(source)).toEqual(['stays']);
  await expectNothingHeld();
});

test('copying removes nothing from the source, and duplicates no message while workers consume the queue', async () => {
  await push(...numbered(600));
  const onArrived = async (_envelope: unknown, count: number): Promise<void> => {
    // Consume more than the page that was read.
    if (count === 1) await source.command('RPOP', 'celery', 300);
  };
  expect(await run({ isMove: false, onArrived })).toBe(500);
  expect(await idsIn(destination)).toEqual(numbered(600).filter((id) => Number(id) < 200 || Number(id) >= 300));
  expect(await idsIn(source)).toEqual(numbered(600).slice(300));
});

test.each([true, false])('a migration includes messages that wait for their ETA (move: %s)', async (isMove) => {
  const eta = Date.now() / 1000 + 3600;
  await source.transaction([
    ['HSET', keys.unacked, 'tag', `[${message('later')}, "", "celery"]`],
    ['ZADD', keys.unackedIndex, eta, 'tag'],
    ['ZADD', keys.parked('celery'), eta, 'tag'],
  ]);
  expect(await run({ isMove })).toBe(1);
  expect(await idsIn(destination)).toEqual(['later']);
  expect(await source.command('HLEN', keys.unacked)).toBe(isMove ? 0 : 1);
  if (isMove) await expectNothingHeld();
});

test.each([true, false])('a migration includes messages that wait for a limit, in order (move: %s)', async (isMove) => {
  const ids = numbered(250);
  const lines = await lineUp(ids);
  expect(await run({ isMove })).toBe(250);
  expect(await idsIn(destination)).toEqual(ids);
  expect(await lines.take('w', ['celery'], 1000, 1e6)).toHaveLength(isMove ? 0 : 250);
});

test('requeueAbandoned requeues messages that wait for a limit in order, after the last worker has died', async () => {
  const ids = numbered(250);
  (await lineUp(ids)).destroy();
  const settings = settingsOf(from);
  expect(await requeueAbandoned({ redis: source, settings, logger: keepingLogger(), quarantineMaxLength: 10 })).toBe(
    250,
  );
  expect(await idsIn(source)).toEqual(ids);
});

test('a migration logs a malformed ETA message and leaves it at the source', async () => {
  await source.command('HSET', keys.unacked, 'tag', 'garbage');
  await source.command('ZADD', keys.parked('celery'), Date.now() / 1000 + 3600, 'tag');
  expect(await run()).toBe(0);
  expect(await source.command('HGET', keys.unacked, 'tag')).toBe('garbage');
  expect(log.filter((line) => line.includes('was not migrated'))).toHaveLength(1);
});

test('a migration logs malformed messages, leaves them at the source, and moves the rest', async () => {
  await push('a');
  await source.command('LPUSH', 'celery', 'no JSON');
  await source.command('LPUSH', 'celery', envelope({}, { priority: { __type__: '\u009b2J', __value__: 1 } }));
  await push('b');
  expect(await run()).toBe(2);
  expect(((await source.command('LRANGE', 'celery', 0, -1)) as string[]).at(-1)).toBe('no JSON');
  expect(await source.command('LLEN', 'celery')).toBe(2);
  expect(log.filter((line) => line.includes('was not migrated'))).toHaveLength(2);
  expect(log.join('')).not.toMatch(/\p{Cc}/u);
});

test('a migration keeps moving new messages until it is aborted, and refuses to move a queue into itself', async () => {
  const ending = new AbortController();
  const running = run({ idleSeconds: Infinity, signal: ending.signal });
  await push('a');
  await until('moved', async () => (await idsIn(destination)).length === 1);
  await push('b');
  await until('moved', async () => (await idsIn(destination)).length === 2);
  ending.abort();
  expect(await running).toBe(2);
  await expect(run({ destination: settingsOf(before.url) })).rejects.toThrow('moved into itself');
});

test('a migration refuses to move a queue into itself through another address of the same Redis', async () => {
  await push('a');
  await expect(run({ destination: settingsOf(from), limit: 2 })).rejects.toThrow('moved into itself');
  expect(await idsIn(source)).toEqual(['a']);
});
