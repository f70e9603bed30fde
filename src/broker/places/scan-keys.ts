/** Iterates over the keys of a Redis database with SCAN. */
import type { RedisPort } from '../../redis/base/port.ts';

const SCAN_COUNT = 1000;

/** Returns all keys that match the pattern, without duplicates. */
export async function scanKeys(redis: RedisPort, pattern: string, type?: 'list' | 'set'): Promise<string[]> {
  const options = ['MATCH', pattern, 'COUNT', SCAN_COUNT, ...(type === undefined ? [] : ['TYPE', type])];
  const found = new Set<string>();
  let cursor = '0';
  do {
    const [next, page] = (await redis.command('SCAN', cursor, ...options)) as [string, string[]];
    for (const key of page) found.add(key);
    cursor = next;
  } while (cursor !== '0');
  return [...found];
}
