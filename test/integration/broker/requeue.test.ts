/**
 * A message that cannot be requeued does not affect other messages, and is not given up on because of a Redis error.
 */
import { beforeEach, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { JOIN } from '../../../src/broker/leases/scripts.ts';
import type { Envelope } from '../../../src/protocol/envelope.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { envelope, testChannel, testPort } from '../../support/channel.ts';
import { onCleanup, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const keys = new BrokerKeys();
const server = useRedis();
let url: string;
let redis: RedisPort;

beforeEach(() => {
  url = server.freshDb();
  redis = testPort(url);
});

async function hold(tag: string, queue: string, exchange: string, score: number): Promise<void> {
  const message = envelope({}, { delivery_tag: tag, delivery_info: { exchange, routing_key: queue } });
  await redis.command('HSET', keys.unacked, tag, `[${message}, "${exchange}", "${queue}"]`);
  await redis.command('ZADD', keys.unackedIndex, score, tag);
}

test('recovery dead-letters a message whose queue key is not a list, and requeues all other messages', async () => {
  await redis.command('SET', 'taken', 'by somebody else');
  const now = Math.floor(Date.now() / 1000);
  for (const [dead, held] of [
    ['dead-1', { first: 'celery', second: 'taken', third: 'celery' }],
    ['dead-2', { fourth: 'celery' }],
  ] as const) {
    await JOIN.run(redis, keys, { instance: dead, queues: [] }, 0, { node: dead, queues: '[]', lists: '[]' });
    for (const [tag, queue] of Object.entries(held)) {
      await hold(tag, queue, '', now);
      await redis.command('ZADD', keys.held(dead), now, tag);
    }
  }
  const { channel, deliveries, log } = testChannel(url);
  await channel.start();
  await until('the others to come', () => deliveries.length === 3);
  expect(deliveries.map(({ field }) => field).sort()).toEqual(['first', 'fourth', 'third']);
  await until('both to be recovered', async () => (await redis.command('ZCARD', keys.members)) === 1);
  expect(await redis.command('XLEN', keys.quarantine)).toBe(1);
  expect(log.join()).toContain('the key "taken" of its queue holds something that is no list');
});

test.each(['taken', 'due'])(
  'messages that were %s in one batch are requeued in order when their worker dies',
  async (how) => {
    const tags = Array.from({ length: 10 }, () => randomUUID());
    for (const [i, tag] of tags.entries()) {
      if (how === 'taken') await redis.command('LPUSH', 'celery', envelope({}, { delivery_tag: tag }));
      else {
        await hold(tag, 'celery', '', 0);
        const eta = Math.floor(Date.now() / 1000) - 100 + i;
        for (const key of [keys.unackedIndex, keys.parked('celery')]) await redis.command('ZADD', key, eta, tag);
      }
    }
    const dying = testChannel(url, { leaseSeconds: 1 });
    await dying.channel.start();
    await until('all to be taken', () => dying.deliveries.length === tags.length);
    dying.channel.destroy();
    const next = testChannel(url);
    next.demand = { free: 0, room: 0, ahead: 0 };
    await next.channel.start();
    await until('all to be back', async () => (await redis.command('LLEN', 'celery')) === tags.length);
    const back = (await redis.command('LRANGE', 'celery', 0, -1)) as string[];
    const tagOf = (text: string): unknown => (JSON.parse(text) as Envelope).properties['delivery_tag'];
    expect(back.toReversed().map(tagOf)).toEqual(tags);
  },
);

test('visibility timeout recovery retries a message whose bindings it cannot read, instead of dead-lettering it', async () => {
  const user = 'without-bindings';
  await redis.command('ACL', 'SETUSER', user, 'on', '>p', '~*', '&*', '+@all', '-smembers');
  onCleanup(() => redis.command('ACL', 'DELUSER', user));
  // Simulate an unacked message of a dead Python worker.
  await hold('held', 'celery', 'celery', 1000);
  const restoring = { unackedRestoreIntervalSeconds: 0.1 };
  const { channel, deliveries, log } = testChannel(url.replace('//', `//${user}:p@`), restoring);
  await channel.start();
  await until('it to be told', () => log.some((line) => line.includes('Visibility sweep failed')));
  await redis.command('ACL', 'SETUSER', user, '+smembers');
  await until('it to come', () => deliveries.length === 1);
  expect(await redis.command('XLEN', keys.quarantine)).toBe(0);
});
