/**
 * Taking, acknowledging and requeueing messages on a real Redis. No message is lost or duplicated, and those of other
 * members are left alone.
 */
import { beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { BrokerKeys, SEPARATOR } from '../../../src/broker/base/keys.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, stopChannel, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

beforeEach(async () => {
  await redis.command('FLUSHDB');
});

function open(overrides: Parameters<typeof testChannel>[1] = {}): TestChannel {
  const opening = testChannel(url, overrides);
  onCleanup(() => stopChannel(opening.channel).catch(() => undefined));
  return opening;
}

async function held(): Promise<{ entries: number; index: number }> {
  return {
    entries: (await redis.command('HLEN', 'unacked')) as number,
    index: (await redis.command('ZCARD', 'unacked_index')) as number,
  };
}

async function queued(list = 'celery'): Promise<string[]> {
  return (await redis.command('LRANGE', list, 0, -1)) as string[];
}

describe('fetching messages', () => {
  test("a fetched message is stored in unacked under its delivery tag, in kombu's format", async () => {
    const raw = envelope({}, { delivery_tag: 'tag-1' });
    await redis.command('LPUSH', 'celery', raw);
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    expect(await queued()).toEqual([]);
    expect(await redis.command('HGET', 'unacked', 'tag-1')).toBe(`[${raw}, "", "celery"]`);
    await until('revealed', async () => (await redis.command('ZCOUNT', 'unacked_index', 0, Date.now())) === 1);
    const score = Number(await redis.command('ZSCORE', 'unacked_index', 'tag-1'));
    expect(Math.abs(score - Date.now() / 1000)).toBeLessThan(60);
    expect(deliveries[0]?.raw).toBe(raw);
  });

  test('an idle channel gets a message pushed later, and acknowledging leaves no trace of it', async () => {
    const { channel, deliveries } = open();
    await channel.start();
    await redis.command('LPUSH', 'celery', envelope());
    await until('delivered', () => deliveries.length === 1);
    expect(await deliveries[0]?.ack()).toBe(true);
    expect(await held()).toEqual({ entries: 0, index: 0 });
    expect(await queued()).toEqual([]);
  });

  test('messages are delivered by priority, regardless of their age', async () => {
    for (const step of [9, 0, 6, 3]) {
      const list = step === 0 ? 'celery' : `celery${SEPARATOR}${step}`;
      await redis.command('LPUSH', list, envelope({}, { priority: step, delivery_tag: `step-${step}` }));
    }
    const { channel, deliveries } = open();
    await channel.start();
    await until('all delivered', () => deliveries.length === 4);
    expect(deliveries.map((delivery) => delivery.field)).toEqual(['step-0', 'step-3', 'step-6', 'step-9']);
  });

  test('one batch takes equally many messages from two queues', async () => {
    for (let i = 0; i < 10; i += 1) {
      await redis.command('LPUSH', 'a', envelope({}, { delivery_tag: `a${i}` }));
      await redis.command('LPUSH', 'b', envelope({}, { delivery_tag: `b${i}` }));
    }
    const queues = ['a', 'b'].map((name) => ({
      name,
      exchange: name,
      exchangeType: 'direct' as const,
      routingKey: name,
    }));
    const opening = open({ queues });
    opening.demand = { free: 6, room: 0, ahead: 0 };
    await opening.channel.start();
    await until('delivered', () => opening.deliveries.length === 6);
    expect(opening.deliveries.filter((delivery) => delivery.queue === 'a')).toHaveLength(3);
  });

  test('prefetching takes at most a quarter of the messages that remain in the queue', async () => {
    for (let i = 0; i < 42; i += 1) await redis.command('LPUSH', 'celery', envelope());
    const opening = open();
    opening.demand = { free: 2, room: 100, ahead: 0 };
    opening.channel.start().catch(() => undefined);
    await until('delivered', () => opening.deliveries.length > 0);
    expect(opening.deliveries).toHaveLength(12);
  });

  test('two messages with the same delivery tag get separate entries in unacked', async () => {
    await redis.command(
      'LPUSH',
      'celery',
      envelope({}, { delivery_tag: 'same' }),
      envelope({}, { delivery_tag: 'same' }),
    );
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 2);
    expect(new Set(deliveries.map((delivery) => delivery.field)).size).toBe(2);
    expect(await held()).toEqual({ entries: 2, index: 2 });
  });

  test('a queue key of the wrong Redis type is logged once, and other queues are still consumed', async () => {
    await redis.command('SET', 'a', 'no list');
    await redis.command('LPUSH', 'b', envelope());
    const queues = ['a', 'b'].map((name) => ({
      name,
      exchange: name,
      exchangeType: 'direct' as const,
      routingKey: name,
    }));
    const { channel, deliveries, log } = open({ queues });
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    await redis.command('LPUSH', 'b', envelope());
    await until('still consuming', () => deliveries.length === 2);
    expect(log.filter((line) => line.startsWith('ERROR') && line.includes('"a"'))).toHaveLength(1);
  });
});

describe('message validation', () => {
  const bad: [string, string | Buffer][] = [
    ['no JSON', '{"body": '],
    ['nan', envelope().replace('"priority":0', '"priority":nan')],
    ['a hexadecimal number', envelope().replace('"priority":0', '"priority":0x1F')],
    ['a number that ends with a point', envelope().replace('"priority":0', '"priority":1.')],
    ['headers a list', envelope({ headers: [] })],
    ['an unknown __type__', envelope({ headers: { task: 't', id: 'x', a: { __type__: 'pickle', __value__: 1 } } })],
    ['a hidden __type__', envelope().replace('"lang"', '"a":{"\\u005f_type__":"x","__value__":1},"lang"')],
    ['an integer of 5,000 digits', envelope().replace('"priority":0', `"priority":${'9'.repeat(5000)}`)],
    ['nesting of 5,000', envelope().replace('"lang":"py"', `"lang":${'['.repeat(5000)}${']'.repeat(5000)}`)],
    ['a raw control character', envelope().replace('tasks.add', 'tasks\u0001add')],
    ['delivery_info a list', envelope({}, { delivery_info: [] })],
    ['no delivery tag', envelope({}, { delivery_tag: null })],
    ['only white space', '   '],
  ];

  test.each(bad)(
    'an invalid message (%s) is stored unchanged as a dead letter, and the next one is delivered',
    async (_what, raw) => {
      await redis.command('LPUSH', 'celery', raw);
      await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'good' }));
      const { channel, deliveries, log } = open();
      await channel.start();
      await until('the good one', () => deliveries.length === 1);
      expect(deliveries[0]?.field).toBe('good');
      await until('quarantined', async () => (await redis.command('XLEN', keys.quarantine)) === 1);
      const [entry] = (await redis.command('XRANGE', keys.quarantine, '-', '+')) as [string, string[]][];
      const fields = entry?.[1] ?? [];
      expect(fields[fields.indexOf('message') + 1]).toBe(raw);
      expect(await held()).toEqual({ entries: 1, index: 1 });
      expect(log.filter((line) => line.startsWith('CRITICAL'))).toHaveLength(1);
    },
  );

  const unusual: [string, string][] = [
    ['letters beyond ASCII', envelope({ headers: { task: 'aufgäbe', id: 'x', note: '😀' } })],
    ['NaN, which Python writes', envelope().replace('"priority":0', '"priority":0,"x":NaN')],
    [
      'a known typed value',
      envelope({ headers: { task: 't', id: 'x', at: { __type__: 'date', __value__: '2026-01-02' } } }),
    ],
    ['white space between tokens', JSON.stringify(JSON.parse(envelope()), null, 2)],
    ['a large message', envelope({ body: Buffer.alloc(100_000, 'x').toString('base64') })],
    ['a large message that is not base64', envelope({ body: '"x"'.repeat(30_000) })],
    ['an empty list somewhere', envelope({ headers: { task: 't', id: 'x', stamped_headers: [] } })],
    ['empty headers', envelope({ headers: {} })],
  ];

  test.each(unusual)('an unusual but valid message (%s) is delivered unchanged', async (_what, raw) => {
    await redis.command('LPUSH', 'celery', raw);
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    expect(deliveries[0]?.raw).toBe(raw);
    expect(await redis.command('HVALS', 'unacked')).toEqual([`[${raw}, "", "celery"]`]);
    expect(await redis.command('XLEN', keys.quarantine)).toBe(0);
  });
});

describe('maxMessageBytes', () => {
  test.each([2000, 200_000])(
    'a message over the limit becomes a dead letter, and one at the limit is delivered (body of %i bytes)',
    async (size) => {
      const [fits, over] = [envelope({ body: 'x'.repeat(size) }), envelope({ body: 'x'.repeat(size + 1) })];
      await redis.command('LPUSH', 'celery', over, fits);
      const { channel, deliveries } = open({ maxMessageBytes: fits.length });
      await channel.start();
      await until('it is idle', async () => /flags=b/.test(String(await redis.command('CLIENT', 'LIST'))));
      await redis.command('LPUSH', 'celery', over);
      await until('both are refused', async () => (await redis.command('XLEN', keys.quarantine)) === 2);
      expect(deliveries.map(({ raw }) => raw)).toEqual([fits]);
    },
  );
});

describe('a message with null headers', () => {
  test('the headers become an empty object in unacked, so that Python can restore the message', async () => {
    const raw = envelope({ headers: null });
    await redis.command('LPUSH', 'celery', raw);
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    expect(JSON.parse(deliveries[0]?.raw ?? '')).toEqual({ ...(JSON.parse(raw) as object), headers: {} });
    expect(await redis.command('HVALS', 'unacked')).toEqual([`[${deliveries[0]?.raw}, "", "celery"]`]);
  });
});

describe('ownership of unacked messages', () => {
  test('ack returns false and changes nothing after a Python worker has taken over the message', async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'tag' }));
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    // An idle channel delivers a message before Redis has confirmed the hold.
    await until('held', async () => (await held()).index === 1);
    await redis.command('ZADD', 'unacked_index', Date.now() / 1000 + 1, 'tag');
    expect(await deliveries[0]?.ack()).toBe(false);
    expect(await held()).toEqual({ entries: 1, index: 1 });
    expect(channel.leaseLosses).toBe(1);
  });

  test('an ack of an old delivery does not acknowledge a redelivery to the same worker', async () => {
    const raw = envelope({}, { delivery_tag: 'tag' });
    await redis.command('LPUSH', 'celery', raw);
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    // An idle channel delivers a message before Redis has confirmed the hold.
    await until('held', async () => (await held()).index === 1);
    await redis.transaction([
      ['ZREM', 'unacked_index', 'tag'],
      ['HDEL', 'unacked', 'tag'],
      ['RPUSH', 'celery', raw],
    ]);
    await until('delivered again', () => deliveries.length === 2);
    expect(await deliveries[0]?.ack()).toBe(false);
    expect(await held()).toEqual({ entries: 1, index: 1 });
    expect(await deliveries[1]?.ack()).toBe(true);
    expect(await held()).toEqual({ entries: 0, index: 0 });
  });

  test.each(['requeue', 'quarantine', 'park'] as const)(
    '%s returns false and changes nothing after another worker has taken over the message',
    async (verb) => {
      await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'tag' }));
      const { channel, deliveries } = open();
      await channel.start();
      await until('delivered', () => deliveries.length === 1);
      const score = Date.now() / 1000 + 1;
      await redis.command('ZADD', 'unacked_index', score, 'tag');
      const [delivery] = deliveries;
      const ours =
        verb === 'requeue'
          ? delivery?.requeue()
          : verb === 'park'
            ? delivery?.park(score + 100)
            : delivery?.deadLetter('why');
      expect(await ours).toBe(false);
      expect(await held()).toEqual({ entries: 1, index: 1 });
      expect(Number(await redis.command('ZSCORE', 'unacked_index', 'tag'))).toBeCloseTo(score, 3);
      expect(await queued()).toEqual([]);
    },
  );

  test('the lease thread refreshes the timestamp of an unacked message, which can still be acknowledged', async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'tag' }));
    const { channel, deliveries } = open({ leaseSeconds: 1 });
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    const before = Number(await redis.command('ZSCORE', 'unacked_index', 'tag'));
    await until('scored anew', async () => Number(await redis.command('ZSCORE', 'unacked_index', 'tag')) > before);
    expect(await deliveries[0]?.ack()).toBe(true);
    expect(await held()).toEqual({ entries: 0, index: 0 });
  });
});

describe('requeueing', () => {
  test('requeue puts a message at the back, marked as redelivered, all else unchanged', async () => {
    const raw = envelope({}, { delivery_tag: 'first' });
    await redis.command('LPUSH', 'celery', raw);
    const opening = open();
    opening.demand = { free: 1, room: 0, ahead: 0 };
    await opening.channel.start();
    await until('delivered', () => opening.deliveries.length === 1);
    opening.demand = { free: 0, room: 0, ahead: 0 };
    await redis.command('LPUSH', 'celery', envelope());
    expect(await opening.deliveries[0]?.requeue()).toBe(true);
    const [back] = await queued();
    const marked = JSON.parse(back ?? '') as {
      headers: { redelivered?: boolean };
      properties: { delivery_info: { redelivered?: boolean } };
    };
    expect(marked.headers.redelivered).toBe(true);
    expect(marked.properties.delivery_info.redelivered).toBe(true);
    delete marked.headers.redelivered;
    delete marked.properties.delivery_info.redelivered;
    expect(marked).toEqual(JSON.parse(raw));
  });

  test('messages that are requeued together keep their order', async () => {
    for (let i = 0; i < 5; i += 1) await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: `t${i}` }));
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 5);
    await channel.stopTaking();
    expect(await channel.requeue(deliveries)).toBe(5);
    const tags = (await queued())
      .reverse()
      .map((raw) => (JSON.parse(raw) as { properties: { delivery_tag: string } }).properties.delivery_tag);
    expect(tags).toEqual(['t0', 't1', 't2', 't3', 't4']);
    expect(await held()).toEqual({ entries: 0, index: 0 });
  });
});

describe('messages that wait in Redis for their ETA (parked messages)', () => {
  test('a parked message stays in unacked, with its ETA as its score', async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'later' }));
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    const eta = Date.now() / 1000 + 3600;
    expect(await deliveries[0]?.park(eta)).toBe(true);
    channel.wakeAt(eta);
    expect(Number(await redis.command('ZSCORE', 'unacked_index', 'later'))).toBeCloseTo(eta, 3);
    expect(await redis.command('ZCARD', keys.parked('celery'))).toBe(1);
    expect(await held()).toEqual({ entries: 1, index: 1 });
  });

  test('a parked message is delivered as soon as it is due', async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'later' }));
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    const eta = Date.now() / 1000 + 0.7;
    expect(await deliveries[0]?.park(eta)).toBe(true);
    channel.wakeAt(eta);
    // Count polls instead of time. Each takes at least 10 ms and goes through Redis, so a stall delays the polls too.
    let looks = 0;
    await until('due', async () => {
      looks += 1;
      await redis.command('PING');
      return deliveries.length === 2;
    });
    expect(Date.now() / 1000).toBeGreaterThanOrEqual(eta);
    // The periodic check would only find the message after up to 5 s.
    expect(looks).toBeLessThan(300);
    expect(await deliveries[1]?.ack()).toBe(true);
    expect(await held()).toEqual({ entries: 0, index: 0 });
  });

  test('a parked message is not delivered if a Python worker has taken it meanwhile', async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'later' }));
    const { channel, deliveries } = open();
    await channel.start();
    await until('delivered', () => deliveries.length === 1);
    const now = Date.now() / 1000;
    await deliveries[0]?.park(now + 3600);
    await redis.transaction([
      ['ZADD', 'unacked_index', now + 1, 'later'],
      ['ZADD', keys.parked('celery'), now, 'later'],
    ]);
    channel.wakeAt(now);
    await until('dropped from the schedule', async () => (await redis.command('ZCARD', keys.parked('celery'))) === 0);
    expect(await held()).toEqual({ entries: 1, index: 1 });
    expect(deliveries).toHaveLength(1);
  });

  test("parked messages are requeued only when the queue's last celeriac worker stops", async () => {
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'later' }));
    const first = open();
    await first.channel.start();
    await until('delivered', () => first.deliveries.length === 1);
    const second = open();
    await second.channel.start();
    await first.deliveries[0]?.park(Date.now() / 1000 + 3600);
    await first.channel.stopTaking();
    await first.channel.leave();
    expect(await redis.command('ZCARD', keys.parked('celery'))).toBe(1);
    await second.channel.stopTaking();
    await second.channel.leave();
    expect(await redis.command('ZCARD', keys.parked('celery'))).toBe(0);
    expect(await queued()).toHaveLength(1);
    expect(await held()).toEqual({ entries: 0, index: 0 });
    expect(second.log).toContainEqual(expect.stringMatching(/Handed 1 parked .* run only if a worker .* -Q celery$/u));
  });
});

describe('worker leases and recovery', () => {
  test('a channel refuses to start with a lease of 0 seconds', async () => {
    await expect(testChannel(url, { leaseSeconds: 0 }).channel.start()).rejects.toThrow(/celeriac_lease_seconds/);
  });

  test('a clean shutdown leaves no celeriac:* keys', async () => {
    const { channel } = open();
    await channel.start();
    await channel.stopTaking();
    await channel.leave();
    expect(await redis.command('KEYS', '*celeriac:*')).toEqual([]);
  });

  test("recovery requeues a dead worker's unacked messages oldest first, and those still in its private lists", async () => {
    const dead = 'dead-instance';
    const tags = ['t0', 't1', 't2'];
    for (const [i, tag] of tags.entries()) {
      const score = 1000 + i;
      await redis.command('HSET', 'unacked', tag, `[${envelope({}, { delivery_tag: tag })}, "", "celery"]`);
      await redis.command('ZADD', 'unacked_index', score, tag);
      await redis.command('ZADD', keys.held(dead), score, tag);
    }
    await redis.command('LPUSH', keys.inbox(dead, 'celery'), envelope({}, { delivery_tag: 'inbox' }));
    await redis.command('LPUSH', keys.aside(dead), `6:celery${envelope({}, { delivery_tag: 'aside' })}`);
    await redis.command('ZADD', keys.members, 1, dead);
    await redis.command(
      'HSET',
      keys.member(dead),
      'node',
      'celery@gone',
      'pid',
      1,
      'queues',
      '["celery"]',
      'lists',
      '["celery"]',
    );
    const opening = open();
    const { channel, deliveries } = opening;
    // Fetch only after recovery, in one batch. A blocking pop could change the order.
    opening.demand = { free: 0, room: 0, ahead: 0 };
    await channel.start();
    await until('buried', async () => (await redis.command('ZSCORE', keys.members, dead)) === null);
    opening.demand = { free: 10, room: 0, ahead: 0 };
    channel.demandChanged();
    await until('all five', () => deliveries.length === 5);
    expect(deliveries.map((delivery) => delivery.field).filter((field) => field.startsWith('t'))).toEqual(tags);
    expect(
      await redis.command('EXISTS', keys.member(dead), keys.held(dead), keys.inbox(dead, 'celery'), keys.aside(dead)),
    ).toBe(0);
  });

  test('large ETA messages are fetched in small batches, and are recovered when their worker dies', async () => {
    const size = 1_100_000;
    const due = Date.now() / 1000 - 10;
    const tags = Array.from({ length: 3 }, (_, i) => `t${i}`);
    for (const [i, tag] of tags.entries()) {
      const entry = `[${envelope({ body: 'x'.repeat(size) }, { delivery_tag: tag })}, "", "celery"]`;
      await redis.command('HSET', 'unacked', tag, entry);
      await redis.command('ZADD', 'unacked_index', due + i, tag);
      await redis.command('ZADD', keys.parked('celery'), due + i, tag);
    }
    const { channel, deliveries } = open({ maxMessageBytes: 2 * size });
    const batches: number[] = [];
    const watching = testChannel(url, { leaseSeconds: 2, deliver: (batch) => batches.push(batch.length) });
    watching.demand = { free: 100, room: 0, ahead: 0 };
    await watching.channel.start();
    await until('all are taken', () => batches.reduce((sum, count) => sum + count, 0) === tags.length);
    expect(batches).toEqual([2, 1]);
    watching.channel.destroy();
    await channel.start();
    await until('all are recovered', () => deliveries.length === tags.length);
    // Compare in any order: recovered messages are taken while the others are still being requeued.
    expect(deliveries.map((delivery) => delivery.field).sort()).toEqual(tags);
  });

  test("messages that wait for their ETA are requeued when their queue's only celeriac worker dies", async () => {
    const dead = 'dead-instance';
    const eta = Date.now() / 1000 + 3600;
    await redis.command('HSET', 'unacked', 'later', `[${envelope({}, { delivery_tag: 'later' })}, "", "other"]`);
    await redis.command('ZADD', 'unacked_index', eta, 'later');
    await redis.command('ZADD', keys.parked('other'), eta, 'later');
    await redis.command('ZADD', keys.parked('celery'), eta, 'of-a-living-queue');
    await redis.command('ZADD', keys.members, 1, dead);
    await redis.command('HSET', keys.member(dead), 'queues', '["other", "celery"]', 'lists', '[]');
    const { channel } = open();
    await channel.start();
    await until('handed back', async () => (await queued('other')).length === 1);
    expect(await redis.command('EXISTS', keys.parked('other'))).toBe(0);
    expect(await redis.command('ZCARD', keys.parked('celery'))).toBe(1);
    await redis.command('DEL', keys.parked('celery'));
  });

  test('recovery does not touch the messages of a worker with a valid lease', async () => {
    const alive = 'alive-instance';
    await redis.command('HSET', 'unacked', 'tag', `[${envelope()}, "", "celery"]`);
    const score = Date.now() / 1000;
    await redis.command('ZADD', 'unacked_index', score, 'tag');
    await redis.command('ZADD', keys.held(alive), score, 'tag');
    await redis.command('ZADD', keys.members, score + 3600, alive);
    const { channel, deliveries } = open();
    await channel.start();
    // Once the second member is recovered, the pass that recovered the first has checked all members.
    for (const dead of ['dead', 'dead-too']) {
      await redis.command('ZADD', keys.members, 1, dead);
      await until('buried', async () => (await redis.command('ZSCORE', keys.members, dead)) === null);
    }
    expect(await held()).toEqual({ entries: 1, index: 1 });
    expect(deliveries).toHaveLength(0);
  });

  test("a dead Python worker's message is restored after the visibility timeout, marked as redelivered", async () => {
    await redis.command('HSET', 'unacked', 'old', `[${envelope({}, { delivery_tag: 'old' })}, "", "celery"]`);
    await redis.command('ZADD', 'unacked_index', Date.now() / 1000 - 100, 'old');
    const { channel, deliveries } = open({ visibilityTimeoutSeconds: 60 });
    await channel.start();
    await until('restored and delivered', () => deliveries.length === 1);
    expect(deliveries[0]?.raw).toContain('"redelivered": true');
    await until('the mutex is free', async () => (await redis.command('EXISTS', 'unacked_mutex')) === 0);
  });

  test('visibility timeout recovery dead-letters a malformed unacked entry, and restores the next one', async () => {
    const old = Date.now() / 1000 - 100;
    await redis.command(
      'HSET',
      'unacked',
      'bad',
      '[{"headers": null}, null]',
      'good',
      `[${envelope({}, { delivery_tag: 'good' })}, "", "celery"]`,
    );
    await redis.command('ZADD', 'unacked_index', old, 'bad', old + 1, 'good');
    const { channel, deliveries } = open({ visibilityTimeoutSeconds: 60 });
    await channel.start();
    await until('the good one', () => deliveries.length === 1);
    await until('the bad one', async () => (await redis.command('XLEN', keys.quarantine)) === 1);
    expect(await redis.command('HEXISTS', 'unacked', 'bad')).toBe(0);
  });
});

describe('an outage', () => {
  test('a message whose fetch reply was lost is delivered once after the reconnect', async () => {
    const { channel, deliveries } = open();
    await channel.start();
    await redis.command('LPUSH', 'celery', envelope());
    await until('delivered', () => deliveries.length === 1);
    // Simulate a lost fetch reply: Redis lists the message under this worker, which never received it.
    const instance = deliveries[0]?.instance ?? '';
    await redis.command(
      'HSET',
      'unacked',
      'lost-reply',
      `[${envelope({}, { delivery_tag: 'lost-reply' })}, "", "celery"]`,
    );
    const score = Date.now() / 1000;
    await redis.command('ZADD', 'unacked_index', score, 'lost-reply');
    await redis.command('ZADD', keys.held(instance), score, 'lost-reply');
    await redis.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    await until('adopted', () => deliveries.some((delivery) => delivery.field === 'lost-reply'));
    await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: 'after' }));
    await until('still consuming', () => deliveries.some((delivery) => delivery.field === 'after'));
    expect(deliveries.filter((delivery) => delivery.field === 'lost-reply')).toHaveLength(1);
  });

  test('a worker registers again after FLUSHDB, restores its bindings and keeps consuming', async () => {
    let hasRejoined = false;
    const { channel, deliveries, log } = open({
      leaseSeconds: 1,
      onRejoined: () => (hasRejoined = true),
      bindings: [['_kombu.binding.celery.pidbox', 'mine']],
    });
    await channel.start();
    await redis.command('FLUSHDB');
    await until('the new registration', () => hasRejoined);
    expect(log).toContainEqual(expect.stringContaining('rejoining'));
    await redis.command('LPUSH', 'celery', envelope());
    await until('delivered', () => deliveries.length === 1);
    expect(await deliveries[0]?.ack()).toBe(true);
    expect(await redis.command('SMEMBERS', '_kombu.binding.celery.pidbox')).toEqual(['mine']);
  });

  test('a worker whose keys are deleted repeatedly waits between its attempts to register again', async () => {
    const { channel, log } = open({ leaseSeconds: 1 });
    await channel.start();
    const joins = (): number => log.filter((line) => line.includes('rejoining')).length;
    const begunAt = performance.now();
    await until('it has joined anew three times', async () => {
      await redis.command('FLUSHDB');
      return joins() === 3;
    });
    expect(performance.now() - begunAt).toBeGreaterThan(2000);
  });
});
