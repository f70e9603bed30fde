/**
 * Maintains the list `backlog:<queue>`, whose length shows monitoring tools how many messages wait for a limit (see
 * lua/backlog.lua).
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { CORRECT_BACKLOG } from './scripts.ts';

/**
 * Resizes `backlog:<queue>`, the placeholder list that monitoring tools measure, to the number of messages that wait
 * for a limit. Call it after removing such messages with scripts that do not update that list.
 */
export async function correctBacklog(redis: RedisPort, keys: BrokerKeys, queue: string): Promise<void> {
  while (await CORRECT_BACKLOG.run(redis, keys, queue));
}
