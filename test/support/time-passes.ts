/** Simulates the passage of time by editing broker keys and ending delays, so that tests neither wait for a timer nor race against it. */
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { reconnectNow } from '../../src/redis/connection/open-links.ts';
import { onCleanup } from './cleanup.ts';

const keys = new BrokerKeys();

/** Makes all parked messages of a queue due now. A waiting worker notices this because it polls every second. */
export async function makeDue(redis: RedisPort, queue = 'celery'): Promise<void> {
  // Must be atomic: a worker may take a message at any time, and changing its score afterwards would break the hold.
  // The first command lets the script run on a full Redis.
  const script = `
    redis.call('PERSIST', KEYS[1])
    for _, tag in ipairs(redis.call('ZRANGE', KEYS[1], 0, -1)) do
      for _, key in ipairs(KEYS) do redis.call('ZADD', key, 'XX', 1, tag) end
    end`;
  await redis.command('EVAL', script, 2, keys.parked(queue), keys.unackedIndex);
}

/** Expires the lease of every instance. Call it after killing workers, so that recovery can start at once. */
export async function endLeases(redis: RedisPort): Promise<void> {
  const members = (await redis.command('ZRANGE', keys.members, 0, -1)) as string[];
  await redis.transaction(members.map((member) => ['ZADD', keys.members, 'XX', 1, member]));
}

/** Sets the time since which the instances with run records that are not registered count as gone. By default, their runs are then due to fail. */
export async function setGoneSince(redis: RedisPort, seconds = 1): Promise<void> {
  const script = `
    for _, instance in ipairs(redis.call('ZRANGE', KEYS[1], 0, -1)) do
      redis.call('PERSIST', KEYS[1])
      if not redis.call('ZSCORE', KEYS[2], instance) then redis.call('ZADD', KEYS[1], ARGV[1], instance) end
    end`;
  await redis.command('EVAL', script, 2, keys.runners, keys.members, seconds);
}

/** Makes the lost connections of this process try again without their backoff, until the test's cleanups have run. */
export function skipBackoffs(): void {
  const timer = setInterval(reconnectNow, 100);
  onCleanup(() => clearInterval(timer), { isLast: true });
}
