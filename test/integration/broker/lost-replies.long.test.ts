/**
 * The connection drops at the worst moment: either a command is lost, or its reply is lost and the client repeats the
 * command. In both cases each message is delivered once, each operation returns the correct result, and no keys are
 * left behind.
 */
import { afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { Delivery } from '../../../src/broker/holding/delivery.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { TAKE_DUE, TAKE } from '../../../src/broker/fetching/scripts.ts';
import {
  ACK,
  CLAIM,
  REQUEUE_INBOXES,
  PARK,
  REQUEUE,
  REVEAL,
  DEAD_LETTER,
} from '../../../src/broker/holding/scripts.ts';
import { readDeadLetterEntry } from '../../../src/broker/places/dead-letter-entry.ts';
import { JOIN, LEAVE, RENEW } from '../../../src/broker/leases/scripts.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { HOLD_LOCK } from '../../../src/redis/scripting/lock.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, popsFrom, Proxy, type Instant } from '../../support/proxy.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const instants: Instant[] = ['command', 'reply'];
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;

beforeAll(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  // Preload the scripts, so that the first call of each one runs instead of failing with NOSCRIPT.
  for (const script of [
    TAKE,
    CLAIM,
    ACK,
    PARK,
    REQUEUE,
    DEAD_LETTER,
    REVEAL,
    REQUEUE_INBOXES,
    TAKE_DUE,
    JOIN,
    LEAVE,
    RENEW,
  ])
    await redis.command('SCRIPT', 'LOAD', script.lua);
});
afterEach(() => {
  proxy.disarm();
  proxy.refuse(false);
});

function open(overrides: Parameters<typeof testChannel>[1] = {}): TestChannel {
  const opening = testChannel(proxy.url, overrides);
  onCleanup(() => stopChannel(opening.channel).catch(() => undefined));
  return opening;
}

async function push(...tags: string[]): Promise<void> {
  for (const tag of tags) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
}

/** Returns a channel that has received messages with these tags. */
async function holding(tags: string[], overrides: Parameters<typeof testChannel>[1] = {}): Promise<TestChannel> {
  const opening = open(overrides);
  await opening.channel.start();
  await push(...tags);
  await until('delivered', () => opening.deliveries.length === tags.length);
  // A blocking pop delivers a message before it is held.
  await until('held', async () => (await fieldsHeld()).length === tags.length);
  return opening;
}

/** Adds two messages for `queue` (a blocking pop takes only one), one for `inbox`, or else one whose ETA is due. */
async function put(where: string): Promise<void> {
  if (where === 'queue') {
    await redis.command('LPUSH', 'celery', envelope(), envelope());
    return;
  }
  if (where === 'inbox') return push('a');
  const due = Date.now() / 1000 - 1;
  await redis.transaction([
    ['HSET', 'unacked', 'a', `[${envelope({}, { delivery_tag: 'a' })}, "", "celery"]`],
    ['ZADD', 'unacked_index', due, 'a'],
    ['ZADD', keys.parked('celery'), due, 'a'],
  ]);
}

/** Resolves when `pops` blocking pops are waiting. The default is one for each list. */
async function blocked(pops = 4): Promise<void> {
  await until(`${pops} pops wait`, async () => {
    const clients = (await redis.command('CLIENT', 'LIST')) as string;
    const waiting = clients.split('\n').filter((line) => line.includes('cmd=blmove') && /flags=\w*b/.test(line));
    return waiting.length === pops;
  });
}

async function tagsIn(list = 'celery'): Promise<string[]> {
  const raws = (await redis.command('LRANGE', list, 0, -1)) as string[];
  return raws
    .map((raw) => (JSON.parse(raw) as { properties: { delivery_tag: string } }).properties.delivery_tag)
    .reverse();
}

async function fieldsHeld(): Promise<string[]> {
  return ((await redis.command('HKEYS', 'unacked')) as string[]).sort();
}

async function expectNothingLeft(): Promise<void> {
  expect(await fieldsHeld()).toEqual([]);
  expect(await redis.command('ZCARD', 'unacked_index')).toBe(0);
  expect(await tagsIn()).toEqual([]);
  const own = (await redis.command('KEYS', 'celeriac:*')) as string[];
  expect(own.filter((key) => /:(held|inbox|aside|parked):/.test(key))).toEqual([]);
}

describe.each(instants)('when a disconnect loses a %s', (instant) => {
  test('fetching a batch delivers each message once', async () => {
    const { channel, deliveries } = open();
    await push('a', 'b', 'c');
    const lost = proxy.lose(instant, calls(TAKE));
    await channel.start();
    await lost;
    await push('d');
    await until('all', () => deliveries.length >= 4);
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, true, true, true]);
    expect(deliveries.map((delivery) => delivery.field).sort()).toEqual(['a', 'b', 'c', 'd']);
    await expectNothingLeft();
  });

  test('fetching a batch delivers the messages in queue order', async () => {
    const { channel, deliveries, demand } = open();
    Object.assign(demand, { free: 2 });
    await push('a', 'b', 'c', 'd');
    const lost = proxy.lose(instant, calls(TAKE));
    await channel.start();
    await lost;
    for (let i = 0; i < 4; i += 1) {
      await until('the next delivery', () => deliveries.length > i);
      expect(await deliveries[i]?.ack()).toBe(true);
    }
    expect(deliveries.map((delivery) => delivery.field)).toEqual(['a', 'b', 'c', 'd']);
    await expectNothingLeft();
  });

  test('a popped message that is being moved to unacked is delivered once', async () => {
    const { channel, deliveries, log } = open();
    await channel.start();
    await blocked();
    const lost = proxy.lose(instant, calls(CLAIM));
    await push('a');
    await lost;
    expect(await deliveries[0]?.ack()).toBe(true);
    await push('b');
    await until('still consuming', () => deliveries.length === 2);
    expect(await deliveries[1]?.ack()).toBe(true);
    expect(deliveries.map((delivery) => delivery.field)).toEqual(['a', 'b']);
    expect(log.filter((line) => line.includes('Lease lost'))).toEqual([]);
    await expectNothingLeft();
  });

  test('an ack that is made while the message is still being moved to unacked returns true', async () => {
    const answers: Promise<boolean>[] = [];
    const { channel } = open({ deliver: (batch) => answers.push(...batch.map((delivery) => delivery.ack())) });
    await channel.start();
    await blocked();
    const lost = proxy.lose(instant, calls(CLAIM));
    await push('a');
    await lost;
    expect(await answers[0]).toBe(true);
    await push('b');
    await until('still consuming', () => answers.length === 2);
    expect(await answers[1]).toBe(true);
    await expectNothingLeft();
  });

  test('ack returns true, so a task with an early ack still runs', async () => {
    const { deliveries, log } = await holding(['a', 'b']);
    const lost = proxy.lose(instant, calls(ACK));
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, true]);
    await lost;
    expect(log.filter((line) => line.includes('Lease lost'))).toEqual([]);
    await expectNothingLeft();
  });

  test('ack returns false for a message that another worker has taken, and leaves its entry alone', async () => {
    const { deliveries } = await holding(['a', 'b']);
    await redis.command('ZADD', 'unacked_index', Date.now() / 1000 + 1, 'b');
    const lost = proxy.lose(instant, calls(ACK));
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, false]);
    await lost;
    expect(await fieldsHeld()).toEqual(['b']);
  });

  test('a message that is being stored until its ETA is delivered once when it is due', async () => {
    const { channel, deliveries, log } = await holding(['later']);
    const eta = Date.now() / 1000 + 0.5;
    const lost = proxy.lose(instant, calls(PARK));
    expect(await deliveries[0]?.park(eta)).toBe(true);
    await lost;
    channel.wakeAt(eta);
    await until('due', () => deliveries.length === 2);
    expect(await deliveries[1]?.ack()).toBe(true);
    expect(log.filter((line) => line.includes('Lease lost'))).toEqual([]);
    await expectNothingLeft();
    expect(deliveries).toHaveLength(2);
  });

  test('fetching due ETA messages delivers each once', async () => {
    const { channel, deliveries } = await holding(['later']);
    const now = Date.now() / 1000;
    await deliveries[0]?.park(now + 3600);
    const taken = proxy.hold(
      instant,
      (command, reply) => calls(TAKE_DUE)(command) && (reply?.includes('later') ?? true),
    );
    // Make the message due.
    await redis.transaction([
      ['ZADD', 'unacked_index', now, 'later'],
      ['ZADD', keys.parked('celery'), now, 'later'],
    ]);
    channel.wakeAt(now);
    (await taken).cut();
    await until('due', () => deliveries.length >= 2);
    await push('next');
    await until('still consuming', () => deliveries.some((delivery) => delivery.field === 'next'));
    expect(deliveries.map((delivery) => delivery.field)).toEqual(['later', 'later', 'next']);
    expect(await deliveries[1]?.ack()).toBe(true);
  });

  test('requeue puts exactly one copy in the queue', async () => {
    const test = await holding(['a']);
    test.demand = { free: 0, room: 0, ahead: 0 };
    const lost = proxy.lose(instant, calls(REQUEUE));
    expect(await test.deliveries[0]?.requeue()).toBe(true);
    await lost;
    // A pending blocking pop may still take the message, and then requeues it.
    await until('back in the queue', async () => (await tagsIn()).length > 0);
    expect(await tagsIn()).toEqual(['a']);
    expect(await fieldsHeld()).toEqual([]);
    expect(test.log.filter((line) => line.includes('Lease lost'))).toEqual([]);
  });

  test('a warm shutdown requeues each message once and in order, and returns the right count', async () => {
    const { channel, deliveries } = await holding(['a', 'b', 'c']);
    await channel.stopTaking();
    const lost = proxy.lose(instant, calls(REQUEUE));
    expect(await channel.requeue(deliveries)).toBe(3);
    await lost;
    expect(await tagsIn()).toEqual(['a', 'b', 'c']);
    expect(await fieldsHeld()).toEqual([]);
  });

  test('deadLetter stores the message once', async () => {
    const { deliveries } = await holding(['bad']);
    const lost = proxy.lose(instant, calls(DEAD_LETTER));
    expect(await deliveries[0]?.deadLetter('why')).toBe(true);
    await lost;
    expect(await redis.command('XLEN', keys.quarantine)).toBe(1);
    await expectNothingLeft();
  });

  test('a blocking pop delivers its message once', async () => {
    const { channel, deliveries } = open();
    const lost = proxy.lose(instant, popsFrom('celery'));
    await channel.start();
    if (instant === 'command') await lost;
    else await blocked();
    await push('a');
    await lost;
    await until('delivered', () => deliveries.length === 1);
    await push('b');
    await until('still consuming', () => deliveries.length === 2);
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, true]);
    await expectNothingLeft();
    expect(deliveries).toHaveLength(2);
  });

  test('a message whose null headers the worker repairs is delivered once', async () => {
    const { channel, deliveries } = open();
    await redis.command('LPUSH', 'celery', envelope({ headers: null }, { delivery_tag: 'rewritten' }));
    const lost = proxy.lose(instant, (command) => calls(REVEAL)(command) && command.includes('rewritten'));
    await channel.start();
    await lost;
    await until('delivered', () => deliveries.length === 1);
    await push('next');
    await until('still consuming', () => deliveries.some((delivery) => delivery.field === 'next'));
    expect(deliveries).toHaveLength(2);
    await Promise.all(deliveries.map((delivery) => delivery.ack()));
    await expectNothingLeft();
  });

  test.each([TAKE, DEAD_LETTER])(
    'a malformed message becomes exactly one dead letter (script $name)',
    async (script) => {
      const malformed = Buffer.from('\xff{}, "", "other"]', 'latin1');
      await redis.command('LPUSH', 'celery', malformed);
      const lost = proxy.lose(instant, calls(script));
      const { channel } = open();
      await channel.start();
      await lost;
      await until('quarantined', async () => (await redis.command('XLEN', keys.quarantine)) === 1);
      await until('nothing left', async () => (await redis.command('EXISTS', keys.held(channel.instance))) === 0);
      const letters = (await redis.commandBuffers('XRANGE', keys.quarantine, '-', '+')) as [Buffer, Buffer[]][];
      expect(letters.map(([, fields]) => readDeadLetterEntry(fields))).toMatchObject([
        { queue: 'celery', message: malformed },
      ]);
      await expectNothingLeft();
    },
  );

  test('a popped message for which the worker has no free slot is requeued once', async () => {
    const test = open();
    test.demand = { free: 1, room: 0, ahead: 0 };
    await test.channel.start();
    const popped = proxy.hold('reply', popsFrom('celery'));
    await blocked();
    await push('a');
    const landed = await popped;
    test.demand = { free: 0, room: 0, ahead: 0 };
    const lost = proxy.lose(instant, calls(REQUEUE_INBOXES));
    landed.pass();
    await lost;
    await until('back in the queue', async () => (await tagsIn()).length === 1);
    test.demand = { free: 1, room: 0, ahead: 0 };
    test.channel.demandChanged();
    await until('delivered', () => test.deliveries.length === 1);
    expect(await test.deliveries[0]?.ack()).toBe(true);
    await expectNothingLeft();
  });

  test('a worker registers once and keeps its lease', async () => {
    const joined = proxy.lose(instant, calls(JOIN));
    const { channel, deliveries, log } = open({ leaseSeconds: 1 });
    await channel.start();
    await joined;
    await proxy.lose(instant, calls(RENEW));
    await push('a');
    await until('delivered', () => deliveries.length === 1);
    for (let renewals = 0; renewals < 3; renewals += 1) (await proxy.hold('reply', calls(RENEW))).pass();
    expect(await deliveries[0]?.ack()).toBe(true);
    expect(log.filter((line) => line.includes('rejoining'))).toEqual([]);
    expect(await redis.command('ZCARD', keys.members)).toBe(1);
  });

  test('the last worker to stop requeues each ETA message once, and leaves no keys behind', async () => {
    const { channel, deliveries } = await holding(['a', 'b']);
    const eta = Date.now() / 1000 + 3600;
    await Promise.all(deliveries.map((delivery, i) => delivery.park(eta + i)));
    const left = proxy.lose(instant, calls(LEAVE));
    const handedBack = proxy.lose(instant, calls(REQUEUE));
    await channel.stopTaking();
    await channel.leave();
    await Promise.all([left, handedBack]);
    expect(await tagsIn()).toEqual(['a', 'b']);
    expect(await redis.command('KEYS', 'celeriac:*')).toEqual([]);
    expect(await fieldsHeld()).toEqual([]);
  });

  test('recovery delivers each message of a dead worker once', async () => {
    const dead = 'dead-instance';
    const tags = ['t0', 't1', 't2'];
    for (const [i, tag] of tags.entries()) {
      await redis.command('HSET', 'unacked', tag, `[${envelope({}, { delivery_tag: tag })}, "", "celery"]`);
      await redis.command('ZADD', 'unacked_index', 1000 + i, tag);
      await redis.command('ZADD', keys.held(dead), 1000 + i, tag);
    }
    await redis.command('LPUSH', keys.inbox(dead, 'celery'), envelope({}, { delivery_tag: 'inbox' }));
    await redis.command('ZADD', keys.members, 1, dead);
    await redis.command(
      'HSET',
      keys.member(dead),
      'node',
      'celery@gone',
      'queues',
      '["celery"]',
      'lists',
      '["celery"]',
    );
    const lost = Promise.all([
      proxy.lose(instant, (command) => calls(REQUEUE)(command) && command.includes(dead)),
      proxy.lose(instant, (command) => calls(REQUEUE_INBOXES)(command) && command.includes(keys.inbox(dead, 'celery'))),
      proxy.lose(instant, (command) => calls(LEAVE)(command) && command.includes(dead)),
    ]);
    const { channel, deliveries } = open({ leaseSeconds: 1 });
    await channel.start();
    await lost;
    await until('all', () => deliveries.length >= 4);
    await until('buried', async () => (await redis.command('ZSCORE', keys.members, dead)) === null);
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, true, true, true]);
    expect(deliveries.map((delivery) => delivery.field).sort()).toEqual(['inbox', ...tags]);
    await expectNothingLeft();
  });
});

describe('a lease that cannot be renewed', () => {
  test('the worker stops fetching until its lease is renewed', async () => {
    const { channel, deliveries } = await holding(['a'], { leaseSeconds: 1 });
    proxy.fail(calls(RENEW));
    const instance = deliveries[0]?.instance ?? '';
    await until('run out', async () => {
      const [seconds] = (await redis.command('TIME')) as [string];
      return Number(await redis.command('ZSCORE', keys.members, instance)) < Number(seconds);
    });
    await blocked(0);
    await push('b');
    channel.demandChanged();
    await redis.command('PING');
    expect(await tagsIn()).toEqual(['b']);
    proxy.fail(null);
    await until('delivered', () => deliveries.length === 2);
    expect(await Promise.all(deliveries.map((delivery) => delivery.ack()))).toEqual([true, true]);
    await channel.stopTaking();
  });
});

describe('a worker that was declared dead while it was disconnected', () => {
  test.each([
    ['queue', TAKE],
    ['inbox', CLAIM],
    ['schedule', TAKE_DUE],
  ])(
    'a resent fetch from the %s takes nothing under the old id, and the worker gets the messages after it rejoins',
    async (from, script) => {
      const { channel, deliveries } = open({ leaseSeconds: 1 });
      await channel.start();
      const { instance } = channel;
      await blocked();
      const sent = proxy.hold('command', calls(script));
      const cutOff = sent.then(() => proxy.refuse(true));
      await put(from);
      await cutOff;
      const other = testChannel(url, { leaseSeconds: 1 });
      other.demand = { free: 0, room: 0, ahead: 0 };
      onCleanup(() => stopChannel(other.channel).catch(() => undefined));
      await other.channel.start();
      await until('buried', async () => (await redis.command('ZSCORE', keys.members, instance)) === null);
      // Otherwise it could declare the first channel dead again, if both stalled for the length of a lease.
      other.channel.destroy();
      proxy.refuse(false);
      const [anew, before] = [true, false].map(
        (isAnew) => () => deliveries.filter((delivery) => (delivery.instance === channel.instance) === isAnew),
      ) as [() => Delivery[], () => Delivery[]];
      await until('joined anew', () => channel.instance !== instance);
      await until('delivered', () => anew().length === (from === 'queue' ? 2 : 1));
      // The new holder is a member, so its messages can be recovered.
      expect(await redis.command('ZSCORE', keys.members, channel.instance)).not.toBeNull();
      expect(await Promise.all(before().map((delivery) => delivery.ack()))).toEqual(before().map(() => false));
      expect(await Promise.all(anew().map((delivery) => delivery.ack()))).toEqual(anew().map(() => true));
      await expectNothingLeft();
    },
  );
});

test('a worker fetches again if a slot becomes free while it requeues a message for lack of slots', async () => {
  const test = open();
  test.demand = { free: 1, room: 0, ahead: 0 };
  const popped = proxy.hold('reply', popsFrom('celery'));
  await test.channel.start();
  await blocked();
  await push('a');
  const landed = await popped;
  test.demand = { free: 0, room: 0, ahead: 0 };
  const givenBack = proxy.hold('reply', calls(REQUEUE_INBOXES));
  landed.pass();
  const answer = await givenBack;
  test.demand = { free: 1, room: 0, ahead: 0 };
  test.channel.demandChanged();
  answer.pass();
  await until('delivered', () => test.deliveries.length === 1);
});

test('a worker cannot take or acknowledge a popped message that another worker has already recovered', async () => {
  const answers: Promise<boolean>[] = [];
  const { channel } = open({ deliver: (batch) => answers.push(...batch.map((delivery) => delivery.ack())) });
  await channel.start();
  await blocked();
  const claim = proxy.hold('command', calls(CLAIM));
  await push('a');
  const held = await claim;
  await redis.command('LMOVE', keys.inbox(channel.instance, 'celery'), 'elsewhere', 'LEFT', 'RIGHT');
  held.pass();
  expect(await answers[0]).toBe(false);
  expect(await tagsIn('elsewhere')).toEqual(['a']);
});

describe('acknowledging and releasing messages', () => {
  test('a resent ack does not acknowledge a newer message with the same delivery tag', async () => {
    const { channel, deliveries } = await holding(['copy']);
    const { instance } = channel;
    const ack = (number: number): Promise<unknown> =>
      redis.run(
        ACK,
        [keys.answers(instance), 'unacked', 'unacked_index', keys.held(instance)],
        ['answer:9', number, 'copy'],
      );
    expect(await ack(1)).toEqual([]);
    await push('copy');
    await until('the second copy is held', async () => deliveries.length === 2 && (await fieldsHeld()).length === 1);
    expect(await ack(1)).toEqual([]);
    expect(await fieldsHeld()).toEqual(['copy']);
    expect(await ack(2)).toEqual([]);
    expect(await fieldsHeld()).toEqual([]);
    await channel.stopTaking();
  });

  test('an ack whose reply was lost returns true, even if its worker was declared dead meanwhile', async () => {
    const { deliveries } = await holding(['a'], { leaseSeconds: 1 });
    const instance = deliveries[0]?.instance ?? '';
    const carriedOut = proxy.hold('reply', calls(ACK));
    const acked = deliveries[0]?.ack();
    await carriedOut;
    proxy.refuse(true);
    const other = testChannel(url, { leaseSeconds: 1 });
    onCleanup(() => stopChannel(other.channel).catch(() => undefined));
    await other.channel.start();
    await until('buried', async () => (await redis.command('ZSCORE', keys.members, instance)) === null);
    proxy.refuse(false);
    expect(await acked).toBe(true);
  });

  test('acks are retried until Redis replies, even after the connection has used up maxRetries', async () => {
    const { channel, deliveries, log } = await holding(['sent', 'waiting'], {
      connection: { maxRetries: 2, backoff: { startMs: 10, stepMs: 0, maxMs: 10, jitter: 0 } },
    });
    const held = proxy.hold('reply', calls(ACK));
    const sent = deliveries[0]?.ack();
    await held;
    proxy.refuse(true);
    await until('noticed', () => !channel.redis.isReady);
    const waiting = deliveries[1]?.ack();
    await until('gave up', () => log.some((line) => line.includes('did not accept "ack"')));
    proxy.refuse(false);
    expect(await Promise.all([sent, waiting])).toEqual([true, true]);
    await expectNothingLeft();
  });

  test('acknowledging, delaying, requeueing and dead-lettering a message all succeed while Redis is out of memory', async () => {
    const full = await startServer();
    const port = testPort(full.url);
    const { channel, deliveries } = testChannel(full.url);
    await channel.start();
    for (const tag of ['acked', 'parked', 'requeued', 'condemned'])
      await port.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
    await until('delivered', () => deliveries.length === 4);
    const of = (tag: string): Delivery => deliveries.find((delivery) => delivery.field === tag) as Delivery;
    await port.command('CONFIG', 'SET', 'maxmemory', '1');
    await expect(port.command('LPUSH', 'celery', 'x')).rejects.toThrow('OOM');
    expect(
      await Promise.all([
        of('acked').ack(),
        of('parked').park(Date.now() / 1000 + 3600),
        of('requeued').requeue(),
        of('condemned').deadLetter('why'),
      ]),
    ).toEqual([true, true, true, true]);
  });
});

test('a sweep releases its mutex if the reply that grants it is lost', async () => {
  await redis.command('SCRIPT', 'LOAD', HOLD_LOCK.lua);
  const locked = proxy.lose('reply', (command) => command.includes(keys.unackedMutex));
  await Promise.all([open().channel.start(), locked]);
  await until('the release', async () => (await redis.command('EXISTS', keys.unackedMutex)) === 0);
});
