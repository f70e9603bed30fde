/** Fetching is fair: no queue starves another, and a backlog does not starve ETA tasks that are due. */
import { beforeEach, expect, test } from '@jest/globals';
import type { ChannelOptions } from '../../../src/broker/channel-options.ts';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { WaitListSource } from '../../../src/broker/base/waiting.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort, type TestChannel } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

function open(overrides: Partial<ChannelOptions> = {}): TestChannel {
  const queues = ['a', 'b'].map((name) => ({
    name,
    exchange: name,
    exchangeType: 'direct' as const,
    routingKey: name,
  }));
  return testChannel(url, { queues, ...overrides });
}

const message = (queue: string, tag: string): string =>
  envelope({}, { delivery_tag: tag, delivery_info: { exchange: '', routing_key: queue } });

async function parkDue(queue: string, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    const tag = `due-${queue}${i}`;
    const score = (Date.now() / 1000 - 100).toFixed(6);
    await redis.command('HSET', keys.unacked, tag, `[${message(queue, tag)}, "", "${queue}"]`);
    for (const key of [keys.unackedIndex, keys.parked(queue)]) await redis.command('ZADD', key, score, tag);
  }
}

async function enqueue(queue: string, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) await redis.command('LPUSH', queue, message(queue, `list-${queue}${i}`));
}

test('a worker with one slot alternates between queued messages and the due ETA messages of each queue', async () => {
  await parkDue('a', 20);
  await parkDue('b', 20);
  await enqueue('b', 5);
  const order: string[] = [];
  const { channel } = open({
    demand: () => ({ free: 1, room: 0, ahead: 0 }),
    deliver: (deliveries) => {
      for (const delivery of deliveries) {
        order.push(delivery.field.slice(0, -1));
        // Some acks are still pending when the test ends.
        delivery.ack().catch(() => undefined);
      }
    },
  });
  await channel.start();
  await until('many to come', () => order.length >= 12);
  const first = order.slice(0, 12);
  expect(first.filter((each) => each === 'list-b')).toHaveLength(5);
  for (const each of ['due-a', 'due-b']) expect(first.filter((other) => other === each).length).toBeGreaterThan(2);
});

test('a busy worker prefetches a due ETA message without first draining the backlog', async () => {
  await enqueue('a', 1000);
  await parkDue('b', 1);
  const busy = open({ demand: () => ({ free: 0, room: 4, ahead: 0 }) });
  await busy.channel.start();
  await until('it to come', () => busy.deliveries.some(({ field }) => field === 'due-b0'));
  expect(busy.deliveries.findIndex(({ field }) => field === 'due-b0')).toBeLessThan(99);
});

test('a busy worker with empty queues leaves a due ETA message to a worker with a free slot', async () => {
  let looks = 0;
  const busy = open({
    demand: () => {
      looks += 1;
      return { free: 0, room: 4, ahead: 0 };
    },
  });
  await busy.channel.start();
  // The first fetch would take due messages, so wait until it is over.
  await until('its first turn to end', () => looks > 2);
  await parkDue('a', 1);
  const idle = open();
  await idle.channel.start();
  await until('it to come', () => idle.deliveries.length === 1);
  expect(busy.deliveries).toEqual([]);
});

test.each([
  ['round_robin', ['a', 'b']],
  ['priority', ['a']],
] as const)(
  'with queue_order_strategy %s, polls for tasks that wait for a limit start with the queues %j',
  async (queueOrderStrategy, expected) => {
    const first = new Set<string | undefined>();
    let asked = 0;
    const { channel } = open({ queueOrderStrategy });
    channel.waiting = {
      dueAt: 0,
      capacity: 1,
      fairQueues: new Set(),
      fairPending: 0,
      limited: '',
      mayDelay: () => false,
      maintain: () => Promise.resolve(),
      take: (_instance, queues) => {
        first.add(queues[0]);
        asked += 1;
        return Promise.resolve([]);
      },
    } as Partial<WaitListSource> as WaitListSource;
    await channel.start();
    await until('some turns', () => asked > 4);
    expect([...first].sort()).toEqual(expected);
  },
);
