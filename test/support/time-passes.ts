/** Does to a broker's keys what time would, so that no test has to wait for it, or to be faster than it. */
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';

const keys = new BrokerKeys();

/** Messages that are parked for much later are due now. A worker that sleeps until then looks every second. */
export async function makeDue(redis: RedisPort, queue = 'celery'): Promise<void> {
  // In one step: a worker may take a message at any time, and a changed score would break its hold.
  const script = `
    for _, tag in ipairs(redis.call('ZRANGE', KEYS[1], 0, -1)) do
      for _, key in ipairs(KEYS) do redis.call('ZADD', key, 'XX', 1, tag) end
    end`;
  await redis.command('EVAL', script, 2, keys.parked(queue), keys.unackedIndex);
}

/** The leases of workers that were killed have run out. */
export async function endLeases(redis: RedisPort): Promise<void> {
  const members = (await redis.command('ZRANGE', keys.members, 0, -1)) as string[];
  await redis.transaction(members.map((member) => ['ZADD', keys.members, 'XX', 1, member]));
}
