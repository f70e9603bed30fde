import { beforeAll, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, createServer, Socket, type AddressInfo } from 'node:net';
import { BrokerConnectionError } from '../../../src/errors.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import { type RedisOptions } from '../../../src/redis/base/options.ts';
import { type RedisPort, type SubscriberPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { freePort, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const QUICK: RedisOptions = { backoff: { startMs: 10, stepMs: 20, maxMs: 100, jitter: 0 } };

const redis = useRedis();
let publisher: RedisPort;

function open(url = redis.url, options: RedisOptions = {}): SubscriberPort {
  const subscriber = openSubscriber(parseRedisTarget(url), { ...QUICK, ...options });
  onCleanup(() => subscriber.destroy());
  return subscriber;
}

/** Collects messages; `count(n)` settles when there are n. */
function inbox(subscriber: SubscriberPort): { all: unknown[][]; count(wanted: number): Promise<void> } {
  const all: unknown[][] = [];
  let check: () => void = () => undefined;
  subscriber.onMessage((channel, payload, pattern) => {
    all.push([channel, payload.toString(), pattern]);
    check();
  });
  return {
    all,
    count: (wanted) =>
      new Promise((resolve) => {
        check = () => {
          if (all.length >= wanted) resolve();
        };
        check();
      }),
  };
}

const ready = (subscriber: SubscriberPort): Promise<void> => new Promise((resolve) => subscriber.on('ready', resolve));

beforeAll(() => {
  publisher = autoClose(openRedis(parseRedisTarget(redis.url), QUICK));
});

test('a subscriber receives the messages of its channels and patterns', async () => {
  const subscriber = open();
  const messages = inbox(subscriber);
  await subscriber.subscribe('a', 'b');
  await subscriber.psubscribe('task-*');
  await publisher.command('PUBLISH', 'a', '1');
  await publisher.command('PUBLISH', 'task-x', '2');
  await publisher.command('PUBLISH', 'c', 'nobody');
  await publisher.command('PUBLISH', 'b', '3');
  await messages.count(3);
  expect(messages.all).toEqual([
    ['a', '1', null],
    ['task-x', '2', 'task-*'],
    ['b', '3', null],
  ]);
});

test('a subscriber receives no messages from a channel or pattern after it unsubscribes', async () => {
  const subscriber = open();
  const messages = inbox(subscriber);
  await subscriber.subscribe('a', 'b');
  await subscriber.psubscribe('p*');
  await subscriber.unsubscribe('a');
  await subscriber.punsubscribe('p*');
  expect(await publisher.command('PUBLISH', 'a', '1')).toBe(0);
  expect(await publisher.command('PUBLISH', 'p1', '1')).toBe(0);
  await publisher.command('PUBLISH', 'b', '2');
  await messages.count(1);
  expect(messages.all).toEqual([['b', '2', null]]);
});

test('a reconnecting subscriber restores its subscriptions before it emits ready', async () => {
  const subscriber = open();
  const messages = inbox(subscriber);
  await subscriber.subscribe('a', 'gone');
  await subscriber.psubscribe('p*');
  await subscriber.unsubscribe('gone');
  const again = ready(subscriber);
  await publisher.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await again;
  expect(await publisher.command('PUBLISH', 'a', '1')).toBe(1);
  expect(await publisher.command('PUBLISH', 'p1', '2')).toBe(1);
  expect(await publisher.command('PUBLISH', 'gone', '3')).toBe(0);
  await messages.count(2);
});

test('a reconnecting subscriber restores more subscriptions than a call can have arguments', async () => {
  const subscriber = open();
  const channels = Array.from({ length: 150_000 }, (_, i) => `many${i}`);
  for (let from = 0; from < channels.length; from += 1000)
    await subscriber.subscribe(...channels.slice(from, from + 1000));
  const again = ready(subscriber);
  await publisher.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await again;
  expect(await publisher.command('PUBLISH', 'many149999', '1')).toBe(1);
});

test('a subscription that is requested while disconnected is made after the reconnect', async () => {
  const subscriber = open();
  await subscriber.subscribe('a');
  const lost = new Promise<void>((resolve) => subscriber.on('lost', () => resolve()));
  await publisher.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await lost;
  await Promise.all([subscriber.subscribe('late'), subscriber.psubscribe('late*')]);
  expect(await publisher.command('PUBLISH', 'late', '1')).toBe(2);
});

test('subscribe resolves while Redis is out of memory, and the subscription is active once memory is freed', async () => {
  const full = await startServer();
  const redis = autoClose(openRedis(parseRedisTarget(full.url), QUICK));
  const listeners = async (): Promise<unknown> => redis.command('PUBLISH', 'a', '1');
  await redis.command('CONFIG', 'SET', 'maxmemory', '1');
  const subscriber = open(full.url);
  await subscriber.subscribe('a');
  await redis.command('CONFIG', 'SET', 'maxmemory', '0');
  await until('it listens', async () => (await listeners()) === 1);
  // The same holds for a reconnect while Redis is out of memory.
  await redis.command('CONFIG', 'SET', 'maxmemory', '1');
  const again = ready(subscriber);
  await redis.command('CLIENT', 'KILL', 'TYPE', 'pubsub');
  await again;
  await redis.command('CONFIG', 'SET', 'maxmemory', '0');
  await until('it listens again', async () => (await listeners()) === 1);
});

test('a subscription that is refused for lack of memory is repeated on the same connection, and ready is emitted again', async () => {
  // Only Redis 8.8 refuses this, so a relay gives its reply to the first SUBSCRIBE.
  let subscribes = 0;
  const relay = createServer((client) => {
    const server = connect(redis.port, new URL(redis.url).hostname);
    for (const socket of [client, server]) socket.on('error', () => undefined);
    client.on('close', () => server.destroy());
    client.on('data', (chunk: Buffer) => {
      if (/subscribe/iu.test(String(chunk)) && (subscribes += 1) === 1) client.write('-OOM command not allowed\r\n');
      else server.write(chunk);
    });
    server.pipe(client);
  });
  onCleanup(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const subscriber = open(`redis://127.0.0.1:${(relay.address() as AddressInfo).port}`);
  await Promise.all([ready(subscriber), subscriber.connect()]);
  const events: string[] = [];
  for (const event of ['lost', 'ready'] as const) subscriber.on(event, () => events.push(event));
  await subscriber.subscribe('refused');
  await until('it is ready again', () => events.length > 0);
  expect([events, subscribes]).toEqual([['ready'], 2]);
  expect(await publisher.command('PUBLISH', 'refused', '1')).toBe(1);
});

test('an idle subscriber is checked by PING and stays connected', async () => {
  const subscriber = open(redis.url, { healthCheckMs: 50 });
  let losses = 0;
  subscriber.on('lost', () => losses++);
  await subscriber.subscribe('a');
  await publisher.command('CONFIG', 'RESETSTAT');
  // A PING is only sent after the previous one was answered.
  await until('three PINGs', async () => {
    const stats = String(await publisher.command('INFO', 'commandstats'));
    return Number(/cmdstat_ping:calls=(\d+)/.exec(stats)?.[1]) >= 3;
  });
  expect(losses).toBe(0);
  expect(await publisher.command('PUBLISH', 'a', '1')).toBe(1);
});

test('subscribing rejects when the connection gives up, and after close', async () => {
  const dead = open(`redis://127.0.0.1:${await freePort()}`, { maxRetries: 1 });
  await expect(dead.subscribe('a')).rejects.toThrow(BrokerConnectionError);
  const closed = open();
  await closed.subscribe('a');
  await closed.close();
  await closed.close();
  await expect(closed.subscribe('b')).rejects.toThrow(/is closed/);
});

test('subscriptions that come and go during an outage add no listeners to the closed socket', async () => {
  const server = await startServer();
  const subscriber = open(server.url, { holdsProcess: false });
  await subscriber.subscribe('a');
  await subscriber.unsubscribe('a');
  const lost = new Promise((resolve) => subscriber.on('lost', resolve));
  await server.stop();
  await lost;
  const listen = jest.spyOn(Socket.prototype, 'once');
  onCleanup(() => listen.mockRestore());
  for (let turn = 0; turn < 20; turn++) {
    subscriber.subscribe('a').catch(() => undefined);
    subscriber.unsubscribe('a').catch(() => undefined);
  }
  const closed = (listen.mock.contexts as Socket[]).filter((socket) => socket.destroyed);
  expect(closed).toHaveLength(0);
});
