/** Remote control broadcasts and their replies on a real Redis, with simulated workers. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { sendReply } from '../../../src/broker/control/replies.ts';
import { ReplyQueue, sweepReplyQueues } from '../../../src/broker/control/reply-queue.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { decodeEnvelope, type Envelope } from '../../../src/protocol/envelope.ts';
import type { RedisPort, SubscriberPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { SlowLine } from '../../support/slow-network.ts';
import { until } from '../../support/until.ts';

interface Asked {
  readonly method: string;
  readonly ticket?: string;
  readonly reply_to?: { readonly exchange: string; readonly routing_key: string };
}

const server = useRedis();
let url: string;
let app: Celeriac;
let admin: RedisPort;
let ear: SubscriberPort;
let log: string[];
/** Handles a request on behalf of the simulated workers. */
let onAsked: (asked: Asked) => void;

const keys = new BrokerKeys();
const exchange = 'reply.celery.pidbox';

beforeEach(async () => {
  url = server.freshDb();
  log = [];
  onAsked = () => undefined;
  app = autoClose(new Celeriac('asker', { brokerUrl: url }));
  app.configure({ logger: keepingLogger(log) });
  admin = testPort(url);
  ear = autoClose(openSubscriber(parseRedisTarget(url)));
  ear.onMessage((_channel, payload) => {
    const { body } = decodeEnvelope(payload.toString());
    onAsked(JSON.parse(Buffer.from(body, 'base64').toString()) as Asked);
  });
  await ear.psubscribe(`/${parseRedisTarget(url).db}.celery.pidbox`);
});

function envelope(body: string, headers: Record<string, unknown>, contentType = 'application/json'): Envelope {
  return {
    body: Buffer.from(body).toString('base64'),
    contentType,
    contentEncoding: 'utf-8',
    headers,
    properties: { body_encoding: 'base64', delivery_tag: 'x', priority: 0 },
  };
}

function answer({ ticket, reply_to }: Asked, body: unknown, headers = {}): Promise<boolean> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const message = envelope(text, { ticket, clock: 5, ...headers });
  return sendReply(admin, keys, exchange, reply_to?.routing_key ?? '', message);
}

const pong = { ok: 'pong' };
const bindings = (): Promise<unknown> => admin.command('SMEMBERS', keys.binding(exchange));
/** Returns all keys except the one in which kombu 5.7 stores the deadlines of reply queues. */
const all = async (): Promise<unknown[]> =>
  ((await admin.command('KEYS', '*')) as string[]).filter((key) => key !== '_kombu.binding_deadlines');

describe('a remote control request', () => {
  test('returns as soon as every destination has replied', async () => {
    onAsked = (asked) => void answer(asked, { a: pong });
    const replies = await app.control.ping({ destination: ['a'], timeout: 600 });
    expect(replies).toEqual([{ a: pong }]);
  });

  test('returns as soon as the number of replies reaches the limit option', async () => {
    onAsked = (asked) => ['a', 'b', 'c'].forEach((node) => void answer(asked, { [node]: pong }));
    expect(await app.control.ping({ limit: 2, timeout: 600 })).toHaveLength(2);
  });

  test('restarts its timeout after each reply', async () => {
    onAsked = (asked) => ['a', 'b', 'c'].forEach((node) => void answer(asked, { [node]: pong }));
    const [set, cleared] = [jest.spyOn(globalThis, 'setTimeout'), jest.spyOn(globalThis, 'clearTimeout')];
    onCleanup(() => jest.restoreAllMocks());
    const heard: unknown[] = [];
    const replies = app.control.ping({ timeout: 600, callback: (reply) => heard.push(reply) });
    await until('three answers', () => heard.length === 3);
    const waits = set.mock.calls.flatMap(([end, ms], i) =>
      // The client adds the network latency to the timeout.
      Number(ms) >= 600_000 ? [{ end, timer: set.mock.results[i]?.value }] : [],
    );
    expect(waits).toHaveLength(4);
    const isOver = waits.map(({ timer }) => cleared.mock.calls.some(([each]) => each === timer));
    expect(isOver).toEqual([true, true, true, false]);
    waits.at(-1)?.end();
    expect(await replies).toHaveLength(3);
  });

  test('without replies returns null from inspect and an empty list from control', async () => {
    expect(await app.control.inspect({ timeout: 0.05 }).ping()).toBeNull();
    expect(await app.control.ping({ timeout: 0.05 })).toEqual([]);
  });

  test('extends its timeout by the network latency', async () => {
    const line = await SlowLine.start(url, { delayMs: 300 });
    const far = autoClose(new Celeriac('far', { brokerUrl: line.url }));
    const set = jest.spyOn(globalThis, 'setTimeout');
    onCleanup(() => set.mockRestore());
    onAsked = (asked) => void answer(asked, { a: pong });
    expect(await far.control.inspect({ limit: 1, timeout: 600 }).ping()).toEqual({ a: pong });
    // A round trip of 600 ms for the client, and one for a worker that is as far away. A timer may fire a little early.
    expect(Math.max(...set.mock.calls.map(([, ms = 0]) => ms))).toBeGreaterThan(600_000 + 1150);
  });

  test("gets replies after the network has silently dropped the client's idle connections", async () => {
    const line = await SlowLine.start(url);
    const far = autoClose(new Celeriac('far', { brokerUrl: line.url }));
    onAsked = (asked) => void answer(asked, { a: pong });
    expect(await far.control.ping({ limit: 1, timeout: 600 })).toEqual([{ a: pong }]);
    line.forgetAll();
    // Shorter than the five seconds that it takes to notice a dropped connection.
    expect(await far.control.ping({ limit: 1, timeout: 3 })).toEqual([{ a: pong }]);
  });

  test('gets only its own replies while other requests run concurrently', async () => {
    onAsked = (asked) => void answer(asked, { a: asked.method });
    const inspect = app.control.inspect({ limit: 1, timeout: 600 });
    const [active, stats, revoked] = await Promise.all([inspect.active(), inspect.stats(), inspect.revoked()]);
    expect([active, stats, revoked]).toEqual([{ a: 'active' }, { a: 'stats' }, { a: 'revoked' }]);
  });

  test('gets replies right after an earlier request has timed out', async () => {
    await app.control.ping({ timeout: 0.05 });
    onAsked = (asked) => void answer(asked, { a: pong });
    expect(await app.control.ping({ limit: 1, timeout: 600 })).toEqual([{ a: pong }]);
  });

  test('gets replies even if its connection is lost while it waits', async () => {
    onAsked = (asked) =>
      void admin.command('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes').then(() => answer(asked, { a: pong }));
    expect(await app.control.ping({ limit: 1, timeout: 600 })).toEqual([{ a: pong }]);
  });

  test('returns the replies so far when the app is closed', async () => {
    onAsked = (asked) => void answer(asked, { a: pong });
    const heard: unknown[] = [];
    const replies = app.control.ping({ timeout: 600, callback: (reply) => heard.push(reply) });
    await until('an answer', () => heard.length === 1);
    await app.close();
    expect(await replies).toEqual([{ a: pong }]);
  });

  test('gets replies again right after the app was closed', async () => {
    onAsked = (asked) => void answer(asked, { a: pong });
    const heard: unknown[] = [];
    const first = app.control.ping({ timeout: 600, callback: (reply) => heard.push(reply) });
    await until('an answer', () => heard.length === 1);
    await Promise.all([app.close(), first]);
    expect(await app.control.ping({ limit: 1, timeout: 30 })).toEqual([{ a: pong }]);
  });
});

describe('errors in remote control replies', () => {
  test('late and expired replies are dropped silently, and unreadable ones with a log line', async () => {
    const answers = async (asked: Asked): Promise<void> => {
      await answer({ ...asked, ticket: 'another' }, { late: pong });
      await answer(asked, { expired: pong }, { expires: 1 });
      await answer(asked, '{"no JSON');
      await answer(asked, '["a list"]');
      await sendReply(
        admin,
        keys,
        exchange,
        asked.reply_to?.routing_key ?? '',
        envelope('x', {}, 'application/x-python-serialize'),
      );
      await admin.command('LPUSH', `${asked.reply_to?.routing_key ?? ''}.${exchange}`, 'no envelope');
      await answer(asked, { good: pong }, { clock: 'far' });
    };
    onAsked = (asked) => void answers(asked);
    expect(await app.control.ping({ limit: 1, timeout: 600 })).toEqual([{ good: pong }]);
    expect(log.filter((line) => line.includes("can't be read and is dropped"))).toHaveLength(4);
  });

  test('replies from two workers with the same name cause a warning', async () => {
    onAsked = (asked) => [1, 2].forEach((n) => void answer(asked, { a: n }));
    expect(await app.control.inspect({ limit: 2, timeout: 600 }).ping()).toEqual({ a: 2 });
    expect(log).toEqual([expect.stringMatching(/^WARNING Received multiple replies from node name: a\./)]);
  });

  test('a callback that throws rejects only its own request', async () => {
    onAsked = (asked) => void answer(asked, { a: pong });
    const other = app.control.ping({ limit: 1, timeout: 600 });
    const callback = (): never => {
      throw new RangeError('mine');
    };
    await expect(app.control.ping({ timeout: 600, callback })).rejects.toThrow('mine');
    expect(await other).toEqual([{ a: pong }]);
  });
});

test.each([
  [{ destination: 'a@h' }, 'destination must be a list of node names, not "a@h"'],
  [{ timeout: -1 }, 'timeout must be a number of seconds from 0, not -1'],
  [{ timeout: NaN }, 'timeout must be'],
  [{ limit: 0 }, 'limit must be a whole number from 1, not 0'],
])('ping rejects the options %j before it sends anything', async (options, message) => {
  const sent: Asked[] = [];
  onAsked = (asked) => sent.push(asked);
  await expect(app.control.ping(options as never)).rejects.toThrow(message);
  await app.control.broadcast('after');
  await until('the next message', () => sent.length > 0);
  expect(sent.map(({ method }) => method)).toEqual(['after']);
});

describe('cleanup of reply queues', () => {
  test('no keys remain after received, unread and late replies', async () => {
    const late: Asked[] = [];
    onAsked = (asked) => {
      late.push(asked);
      for (let n = 0; n < 5; n += 1) void answer(asked, { [n]: pong });
    };
    await app.control.ping({ limit: 2, timeout: 600 });
    await app.control.ping({ timeout: 0.05 });
    for (const asked of late) expect(await answer(asked, { late: pong })).toBe(false);
    expect(await all()).toEqual([]);
  });

  test('no keys remain after a request that ran long enough to renew its reply queue', async () => {
    const clock = jest.spyOn(Date, 'now');
    onCleanup(() => clock.mockRestore());
    const now = Date.now();
    onAsked = () => void clock.mockReturnValue(now + 11_000);
    await app.control.ping({ timeout: 0.05 });
    await until(
      'the reader has ended',
      async () => !/flags=b .*cmd=brpop/.test(String(await admin.command('CLIENT', 'LIST'))),
    );
    // This uses the same connection, so the reader's earlier commands have completed when it returns.
    await app.control.broadcast('after');
    expect(await all()).toEqual([]);
  });

  test('the periodic cleanup deletes the reply queue of a dead client, and keeps those of live and Python clients', async () => {
    const open = (): ReplyQueue => new ReplyQueue({ exchange, keys, redis: admin, blocking: admin });
    const [dead, living] = [open(), open()];
    await dead.open();
    await living.open();
    await admin.command('SADD', keys.binding(exchange), `python${keys.separator}${keys.separator}python.${exchange}`);
    await admin.command('LPUSH', `${dead.routingKey}.${exchange}`, 'an answer');
    await admin.command('DEL', keys.requester(dead.routingKey));
    expect(await sweepReplyQueues(admin, keys, exchange)).toBe(1);
    const left = (await bindings()) as string[];
    expect(left.map((member) => member.split(keys.separator)[0]).toSorted()).toEqual(
      ['python', living.routingKey].toSorted(),
    );
    expect(await admin.command('EXISTS', `${dead.routingKey}.${exchange}`)).toBe(0);
    expect(Number(await admin.command('TTL', keys.requester(living.routingKey)))).toBeGreaterThan(0);
  });
});

test('a remote control request rejects if the broker is unreachable', async () => {
  const lost = autoClose(
    new Celeriac('lost', {
      brokerUrl: 'redis://127.0.0.1:1/0',
      broker_connection_retry_on_startup: false,
    }),
  );
  await expect(lost.control.ping()).rejects.toMatchObject({ code: 'CELERIAC_BROKER_CONNECTION' });
});
