/** A message is hidden from Python's sweep from the moment it is taken until the worker has validated it. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../../src/broker/base/priorities.ts';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { REVEAL } from '../../../src/broker/holding/scripts.ts';
import { RENEW } from '../../../src/broker/leases/scripts.ts';
import { readDeadLetterEntry, type DeadLetterEntry } from '../../../src/broker/places/dead-letter-entry.ts';
import { Places } from '../../../src/broker/places/places.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { calls, Proxy, type Held, type Matcher } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  for (const { lua } of [TAKE, REVEAL]) await redis.command('SCRIPT', 'LOAD', lua);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  proxy = await Proxy.start(url);
});

const tagged = (tag: string, overrides = {}): string => envelope(overrides, { delivery_tag: tag });
const reveals =
  (field: string): Matcher =>
  (command) =>
    calls(REVEAL)(command) && command.includes(field);

async function start(overrides: Parameters<typeof testChannel>[1] = {}): Promise<TestChannel> {
  const worker = testChannel(proxy.url, overrides);
  await worker.channel.start();
  return worker;
}

/** Starts a worker that takes the messages, and withholds the reply from it. */
async function take(...messages: (string | Buffer)[]): Promise<TestChannel & { reply: Held }> {
  await redis.command('LPUSH', 'celery', ...messages);
  const reply = proxy.hold('reply', calls(TAKE));
  return { ...(await start()), reply: await reply };
}

/** Returns the fields that a sweep could list within the next day. */
async function visible(): Promise<string[]> {
  return (await redis.command('ZRANGEBYSCORE', keys.unackedIndex, '-inf', Date.now() / 1000 + 86_400)) as string[];
}

async function deadLetters(): Promise<DeadLetterEntry[]> {
  const stream = (await redis.commandBuffers('XRANGE', keys.quarantine, '-', '+')) as [Buffer, Buffer[]][];
  return stream.map(([, fields]) => readDeadLetterEntry(fields));
}

test("fetched messages stay hidden from Python's visibility timeout recovery until they are validated, even across a lease renewal", async () => {
  const { channel, reply } = await take(tagged('b'), tagged('bad', { headers: [] }), tagged('a'));
  const { instance } = channel;
  const lease = { instance, held: keys.held(instance), member: keys.member(instance), answers: keys.answers(instance) };
  expect(await RENEW.run(redis, keys, { ...lease, consumers: [] }, 60)).toEqual([]);
  expect([await redis.command('HLEN', keys.unacked), await visible()]).toEqual([3, []]);
  reply.pass();
  await until('two are visible', async () => (await visible()).length >= 2);
  expect(await visible()).toEqual(['b', 'a']);
  await until('one is a dead letter', async () => (await deadLetters()).length === 1);
  expect(channel.leaseLosses).toBe(0);
});

test('a search reports a fetched but not yet validated message as taken by a worker, and skips a malformed one', async () => {
  const { channel } = await take('garbage', tagged('a', { headers: { id: 'wanted' } }));
  const places = new Places(redis, { keys, prioritySteps: DEFAULT_PRIORITY_STEPS });
  const { found } = await places.find(['wanted'], { queues: ['celery'], places: ['held'] });
  const since = expect.closeTo(Date.now() / 1000, -3);
  expect(found).toMatchObject([{ place: 'held', queue: 'celery', instance: channel.instance, since }]);
});

test('recovery keeps the bytes and the queue of each malformed message, and requeues the rest of the batch', async () => {
  const malformed = [
    Buffer.from(tagged('latin1', { headers: { note: 'é' } }), 'latin1'),
    Buffer.from(`${tagged('forged')}, "", "other"]`),
    Buffer.from(''),
  ];
  const { channel } = await take(tagged('a'), ...malformed, tagged('no-headers', { headers: null }), tagged('b'));
  channel.destroy();
  await redis.command('ZADD', keys.members, 1, channel.instance);
  const next = testChannel(proxy.url);
  const { deliveries } = next;
  // A blocking pop replies on a separate connection, and could deliver the first message out of order.
  next.demand = { free: 0, room: 0, ahead: 0 };
  await next.channel.start();
  await until('recovered', async () => (await redis.command('EXISTS', keys.member(channel.instance))) === 0);
  next.demand = { free: 10, room: 0, ahead: 0 };
  next.channel.demandChanged();
  await until('delivered', () => deliveries.length === 3);
  expect(deliveries.map(({ field }) => field)).toEqual(['a', 'no-headers', 'b']);
  expect((await deadLetters()).toReversed()).toMatchObject(malformed.map((message) => ({ queue: 'celery', message })));
});

test('of a fetched batch, only the messages that are still unacknowledged are exposed to visibility timeout recovery', async () => {
  await redis.command('LPUSH', 'celery', tagged('acknowledged'), tagged('kept'));
  const waits: unknown[] = [];
  const revealed = proxy.hold('command', (command) => reveals('kept')(command) && !command.includes('acknowledged'));
  await start({
    deliver: ([first, second]) => {
      void first?.ack().catch(() => undefined);
      waits.push(second?.whenHoldSent());
    },
  });
  await revealed;
  expect(waits[0]).toBeInstanceOf(Promise);
  expect(await waits[0]).toBe(true);
});

test("a worker's delayed update of an unacked entry changes nothing if a Python worker has taken over the message", async () => {
  await redis.command('LPUSH', 'celery', tagged('copy', { headers: null }));
  const revealing = proxy.hold('command', reveals('copy'));
  const { deliveries } = await start();
  const command = await revealing;
  await redis.transaction([
    ['ZADD', keys.unackedIndex, 7, 'copy'],
    ['HSET', keys.unacked, 'copy', 'theirs'],
  ]);
  command.pass();
  await until('delivered', () => deliveries.length === 1);
  expect(await deliveries[0]?.ack()).toBe(false);
  expect(await redis.command('ZSCORE', keys.unackedIndex, 'copy')).toBe('7');
  expect(await redis.command('HGET', keys.unacked, 'copy')).toBe('theirs');
});

test.each([
  ['in a header', tagged('own', { headers: { delivery_tag: 'other' } })],
  ['after the properties', tagged('own', { parent: { delivery_tag: 'other' } })],
])("a nested delivery_tag %s is not used as the message's field in unacked", async (_where, raw) => {
  await redis.command('LPUSH', 'celery', raw);
  const { deliveries } = await start();
  await until('delivered', () => deliveries.length === 1);
  expect(deliveries[0]?.field).not.toBe('other');
  expect(await deliveries[0]?.ack()).toBe(true);
  expect(await redis.command('EXISTS', keys.unacked, keys.unackedIndex)).toBe(0);
});

test('a malformed entry among the messages whose ETA is due becomes a dead letter, and the others are delivered', async () => {
  const due = Date.now() / 1000 - 1;
  for (const [field, raw] of Object.entries({ a: '{"body": ', b: tagged('b') })) {
    await redis.command('HSET', keys.unacked, field, `[${raw}, "", "celery"]`);
    for (const key of [keys.unackedIndex, keys.parked('celery')]) await redis.command('ZADD', key, due, field);
  }
  const { deliveries } = await start();
  await until('one is a dead letter', async () => (await deadLetters()).length === 1);
  expect(await deadLetters()).toMatchObject([{ queue: 'celery', message: Buffer.from('{"body": ') }]);
  expect(deliveries.map(({ field }) => field)).toEqual(['b']);
});

test('a message is held under its delivery tag, even if an earlier name also ends in _tag', async () => {
  await redis.command('LPUSH', 'celery', envelope({ headers: { release_tag: 'other' } }, { delivery_tag: 'own' }));
  const { deliveries } = await start();
  await until('delivered', () => deliveries.length === 1);
  expect(await redis.command('HKEYS', keys.unacked)).toEqual(['own']);
});
