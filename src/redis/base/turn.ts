import type { RedisPort } from './port.ts';

/**
 * Lets processes share periodic work: returns true for only one caller within `ms`. Nobody releases a turn, so the work
 * of a process that dies is left to the next one.
 */
export async function takeTurn(redis: RedisPort, key: string, ms: number): Promise<boolean> {
  return (await redis.command('SET', key, '1', 'PX', Math.floor(ms), 'NX')) !== null;
}
