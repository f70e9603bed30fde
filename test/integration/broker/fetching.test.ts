/** The fetch loop with more lists than blocking connections, and when Redis refuses its calls. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Sources } from '../../../src/broker/base/sources.ts';
import { Inboxes } from '../../../src/broker/fetching/inboxes.ts';
import { DEAD_LETTER_BROADCAST, TAKE } from '../../../src/broker/fetching/scripts.ts';
import { FanoutChannels } from '../../../src/broker/base/fanout.ts';
import { parseRedisTarget } from '../../../src/redis/address/url.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { calls, named, Proxy } from '../../support/proxy.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;
let proxy: Proxy;

beforeEach(async () => {
  url = server.freshDb();
  redis = testPort(url);
  proxy = await Proxy.start(url);
});

test('an idle worker polls the lists beyond the 32nd, except a key that is no list, and delivers their messages', async () => {
  const names = Array.from({ length: 35 }, (_each, i) => `q${i}`);
  await redis.command('SET', 'q33', 'no list');
  const { channel, deliveries } = testChannel(proxy.url, {
    queues: names.map((name) => ({ name, exchange: name, exchangeType: 'direct', routingKey: name })),
    prioritySteps: [0],
    withoutMaintenance: true,
  });
  const polling = proxy.hold('command', (command) => named('EXISTS')(command) && command.includes('q34'));
  await channel.start();
  const poll = await polling;
  expect(poll.command.slice(1)).toEqual(['q32', 'q34']);
  await redis.command('LPUSH', 'q34', envelope());
  poll.pass();
  await until('the delivery', () => deliveries.length === 1);
  expect(deliveries[0]?.queue).toBe('q34');
});

test('a worker logs that Redis refuses its fetches, and logs the recovery once it takes messages again', async () => {
  await redis.command('LPUSH', 'celery', envelope());
  const rig = testChannel(proxy.url, { withoutMaintenance: true });
  rig.demand = { free: 1, room: 0, ahead: 0 };
  proxy.fail(calls(TAKE));
  await rig.channel.start();
  await until('the error', () => rig.log.some((line) => line.startsWith('ERROR')));
  proxy.fail(null);
  await until('the recovery', () => rig.log.some((line) => line.includes('taken again')));
  expect(rig.deliveries).toHaveLength(1);
  expect(rig.log.filter((line) => line.startsWith('ERROR') || line.includes('taken again'))).toEqual([
    expect.stringMatching(/^ERROR Cannot take messages: .*MISCONF .*\. Trying again in \d\.\d s$/u),
    expect.stringMatching(/^INFO Messages can be taken again, after \d+\.\d s$/u),
  ]);
});

test('a worker logs an oversized broadcast that Redis refuses as a dead letter, and receives the next one', async () => {
  const { channel, deliveries, log } = testChannel(proxy.url, {
    queues: [{ name: 'news', exchange: 'news', exchangeType: 'fanout', routingKey: 'celery' }],
    maxMessageBytes: 2000,
  });
  proxy.fail(calls(DEAD_LETTER_BROADCAST));
  await channel.start();
  const news = new FanoutChannels({ database: parseRedisTarget(url).db }).channel('news', 'celery');
  await redis.command('PUBLISH', news, 'x'.repeat(2001));
  await until('the error', () => log.includes('ERROR Could not store the broadcast as a dead letter'));
  const next = envelope();
  await redis.command('PUBLISH', news, next);
  await until('the delivery', () => deliveries.length === 1);
  expect(deliveries[0]?.raw).toBe(next);
});

test('a malformed message stays in unacked if Redis refuses its dead letter until the worker disconnects', async () => {
  await redis.command('SET', keys.quarantine, 'no stream');
  await redis.command('LPUSH', 'celery', 'no json', envelope());
  const { channel, deliveries, log } = testChannel(url, { withoutMaintenance: true });
  await channel.start();
  await until('the refusal', () =>
    log.some((line) => line.includes(`"${keys.quarantine}" is used for something else`)),
  );
  channel.destroy();
  await until('the error', () => log.includes('ERROR Could not store a dead letter'));
  expect(deliveries).toHaveLength(1);
  expect(await redis.command('HVALS', keys.unacked)).toContainEqual(expect.stringContaining('no json'));
});

test('requeueing the inboxes of a dropped list puts its message back at the front, and leaves other inboxes', async () => {
  const sources = new Sources(keys, [0], 'round_robin', ['kept', 'dropped']);
  const filled = new Map(sources.lists.map((list) => [keys.inbox('w', list), { list }]));
  for (const [inbox, { list }] of filled) await redis.command('LPUSH', inbox, `popped from ${list}`);
  await redis.command('LPUSH', 'dropped', 'newer');
  const inboxes = new Inboxes({ redis, keys, sources, filled, instance: () => 'w', onRequeued: () => undefined });
  await inboxes.requeue(inboxes.from(['dropped']));
  expect(await redis.command('LRANGE', 'dropped', 0, -1)).toEqual(['newer', 'popped from dropped']);
  expect(await redis.command('LRANGE', keys.inbox('w', 'kept'), 0, -1)).toEqual(['popped from kept']);
  expect(inboxes.filled()).toEqual([[keys.inbox('w', 'kept'), 'kept']]);
});
