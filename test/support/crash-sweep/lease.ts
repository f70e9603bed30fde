/** Ends a dead worker's lease at once, so that the sweep does not wait for it. */
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { QUEUES } from './tasks.ts';

const keys = new BrokerKeys();

/** A chord's lock lasts as long as a lease. The keys of a chord that has ended hold its outcome instead. */
const END_LEASE = `
  for _, pattern in ipairs({ 'celery-taskset-meta-*.c', 'celeriac:chord:*' }) do
    for _, key in ipairs(redis.call('KEYS', pattern)) do
      local owner = redis.pcall('GET', key)
      if type(owner) == 'string' and owner ~= 'done' and owner ~= 'failed' then redis.call('DEL', key) end
    end
  end
  for _, key in ipairs(KEYS) do redis.call('ZADD', key, 'XX', 1, ARGV[1]) end`;

/** Call this while other workers are idle, because it releases the locks of all chords. */
export async function endLease(redis: RedisPort, instance: string): Promise<void> {
  const sets = [keys.members, ...QUEUES.map((queue) => keys.consumers(queue))];
  await redis.command('EVAL', END_LEASE, sets.length, ...sets, instance);
}
