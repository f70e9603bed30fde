/** Makes Redis lose its last writes, as a failover or a restart from a snapshot does. */
import type { RedisPort } from '../../src/redis/base/port.ts';

const SAVE = `
local saved = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  saved[#saved + 1] = { key, math.max(0, redis.call('PTTL', key)), redis.call('DUMP', key) }
end
return cmsgpack.pack(saved)`;

const LOAD = `
for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('DEL', key) end
for _, each in ipairs(cmsgpack.unpack(ARGV[1])) do redis.call('RESTORE', unpack(each)) end`;

/**
 * Saves the database, and returns a function that undoes all later writes. Both steps are atomic.
 * That function also cuts the connections of `network`, if given.
 */
export async function snapshot(
  redis: RedisPort,
): Promise<(network?: { refuse(isRefusing: boolean): void }) => Promise<void>> {
  const saved = (await redis.commandBuffers('EVAL', SAVE, 0)) as Buffer;
  return async (network) => {
    network?.refuse(true);
    await redis.command('EVAL', LOAD, 0, saved);
    network?.refuse(false);
  };
}
