/** Publishing events while Redis accepts them, rejects them, or is unreachable. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { FanoutChannels } from '../../../src/broker/base/fanout.ts';
import { EventDispatcher } from '../../../src/events/dispatcher.ts';
import { EventPublisher } from '../../../src/events/publisher.ts';
import { EventReceiver, type ReceivedEvent } from '../../../src/events/receiver.ts';
import { acceptSet } from '../../../src/protocol/serializers/serializers.ts';
import { openRedis } from '../../../src/redis/connection/connection.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { openSubscriber } from '../../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import { LamportClock } from '../../../src/util/values/lamport-clock.ts';
import { autoClose } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const channels = new FanoutChannels({ database: 0 });
const exchange = 'celeryev';
let server: TestServer;
let redis: RedisPort;
let log: string[];
let heard: ReceivedEvent[];

beforeAll(async () => {
  server = await startServer();
  redis = autoClose(openRedis(parseRedisTarget(server.url)));
  await redis.connect();
  const receiver = new EventReceiver({
    subscriber: openSubscriber(parseRedisTarget(server.url)),
    channels,
    exchange,
    accept: acceptSet(['json', 'msgpack']),
    maxBytes: 1_000_000,
    logger: keepingLogger(),
    handlers: { '*': (event) => heard.push(event) },
  });
  await autoClose(receiver).start();
});
beforeEach(() => {
  log = [];
  heard = [];
});

function dispatcher(through: RedisPort, serializer = 'json'): EventDispatcher {
  const sink = new EventPublisher({
    redis: through,
    channels,
    exchange,
    serializer,
    hostname: 'w@h',
    logger: keepingLogger(log),
  });
  return new EventDispatcher({ sink, hostname: 'w@h', clock: new LamportClock(), buffered: ['task'] });
}

test('task events arrive in order, with Unicode and control characters intact', async () => {
  const events = dispatcher(redis);
  const args = ['(1,)', 'žluťoučký "kůň" \\ 🐎', '\u0000\u007f'];
  for (let i = 0; i < 250; i += 1) events.send('task-received', { uuid: String(i), args: args[i % 3], eta: null });
  events.send('worker-offline');
  await events.idle();
  await until('all', () => heard.length === 251);
  const tasks = heard.filter(({ type }) => type === 'task-received');
  expect(tasks.map(({ uuid, args }) => [uuid, args])).toEqual(tasks.map((_, i) => [String(i), args[i % 3]]));
  expect(tasks.map(({ clock }) => clock)).toEqual(tasks.map((_, i) => i + 1));
});

test.each(['json', 'msgpack'])(
  'an event that cannot be serialized as %s is logged and dropped, and the rest of its batch arrives',
  async (serializer) => {
    const events = dispatcher(redis, serializer);
    events.send('task-started', { uuid: 'before' });
    events.send('task-succeeded', { uuid: 'faulty', result: Symbol('no') });
    events.send('task-started', { uuid: 'after' });
    await events.idle();
    await until('the others', () => heard.length === 2);
    expect(heard.map(({ uuid }) => uuid)).toEqual(['before', 'after']);
    expect(log).toEqual([expect.stringMatching(/^ERROR An event could not be serialized/u)]);
  },
);

test('the publisher logs one error while Redis rejects events, and logs the recovery', async () => {
  await redis.command('ACL', 'SETUSER', 'mute', 'on', '>pw', '~*', '+@all', 'resetchannels');
  const muted = autoClose(openRedis(parseRedisTarget(server.url.replace('//', '//mute:pw@'))));
  await muted.connect();
  const events = dispatcher(muted);
  for (let i = 0; i < 3; i += 1) {
    events.send('worker-heartbeat');
    await events.idle();
  }
  expect(log.filter((line) => line.startsWith('ERROR'))).toEqual([
    expect.stringMatching(/^ERROR Events cannot be sent: .*NOPERM/u),
  ]);
  await redis.command('ACL', 'SETUSER', 'mute', 'allchannels');
  events.send('worker-heartbeat');
  await events.idle();
  await until('the last', () => heard.length === 1);
  expect(log.at(-1)).toMatch(/^INFO Events can be sent again/u);
});
