/**
 * A worker may die while it recovers a dead member. The remaining work stays recorded, and another worker finishes it.
 */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Recovery } from '../../../src/broker/leases/recovery.ts';
import { JOIN } from '../../../src/broker/leases/scripts.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

const keys = new BrokerKeys();
const MAILBOXES = '_kombu.binding.celery.pidbox';

async function join(redis: RedisPort, instance: string, node: string, leaseSeconds: number): Promise<void> {
  const record = { node, queues: '["q"]', bindings: JSON.stringify([[MAILBOXES, `${node}-mailbox`]]) };
  await JOIN.run(redis, keys, { instance, queues: ['q'] }, leaseSeconds, record);
  await redis.command('SADD', MAILBOXES, `${node}-mailbox`);
}

/** Returns a recovery that fails after `steps` steps, to simulate a crash. */
function recovery(redis: RedisPort, steps: number, handedBack: string[]): Recovery {
  let left = steps;
  const step = <T>(take: () => Promise<T>): Promise<T> =>
    (left -= 1) < 0 ? Promise.reject(new Error('dead')) : take();
  const mortal = {
    on: redis.on.bind(redis),
    run: (...args: Parameters<RedisPort['run']>) => step(() => redis.run(...args)),
    command: (...args: Parameters<RedisPort['command']>) => step(() => redis.command(...args)),
    pipeline: (...args: Parameters<RedisPort['pipeline']>) => step(() => redis.pipeline(...args)),
  };
  return new Recovery({
    redis: mortal as RedisPort,
    keys,
    // The dead workers held no messages.
    entries: undefined as never,
    logger: keepingLogger([]),
    instance: 'recovering',
    quarantineMaxLength: 10,
    requeueParked: (queue) => step(() => Promise.resolve(handedBack.push(queue))),
  });
}

test("if a worker crashes at any step of requeueing a dead worker's messages, a second worker finishes requeueing them", async () => {
  for (let steps = 0, isDone = false; !isDone; steps += 1) {
    const redis = testPort(server.freshDb());
    await join(redis, 'dead', 'gone@h', 0);
    await join(redis, 'dead-too', 'back@h', 0);
    await join(redis, 'living', 'back@h', 60);
    await until('their leases have run out', async () => {
      const [seconds] = (await redis.command('TIME')) as [string];
      return Number(await redis.command('ZCOUNT', keys.members, '-inf', seconds)) === 2;
    });
    const handedBack: string[] = [];
    isDone = await recovery(redis, steps, handedBack)
      .run()
      .then(
        () => true,
        () => false,
      );
    await recovery(redis, Infinity, handedBack).run();
    // The mailbox of a worker that restarted under the same name stays.
    expect([steps, await redis.command('SMEMBERS', MAILBOXES)]).toEqual([steps, ['back@h-mailbox']]);
    expect([steps, await redis.command('ZRANGE', keys.members, 0, -1)]).toEqual([steps, ['living']]);
    expect(handedBack.length).toBeGreaterThanOrEqual(2);
  }
});
