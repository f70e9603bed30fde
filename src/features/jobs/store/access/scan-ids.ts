/** Pages through a sorted set of job ids. */
import type { RedisPort } from '../../../../redis/base/port.ts';

/** Yields every id that stays in the set, even if its score changes meanwhile. */
export async function* scanIds(redis: RedisPort, set: string, pageSize: number): AsyncGenerator<string[]> {
  let cursor = '0';
  do {
    const [next, flat] = (await redis.command('ZSCAN', set, cursor, 'COUNT', pageSize)) as [string, string[]];
    yield flat.filter((_, at) => at % 2 === 0);
    cursor = next;
  } while (cursor !== '0');
}
