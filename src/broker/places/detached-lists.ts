/**
 * A purge moves a queue's messages to detached lists, which it reads and then deletes. The script that fills such a list
 * also enters it in the sorted set `purges`, so that another process can finish a purge whose process has died.
 */
import { randomUUID } from 'node:crypto';
import type { RedisPort } from '../../redis/base/port.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { CLAIM_PURGE, IDLE_PURGES, type DetachedList } from './scripts.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';

export function newDetachedList(queue: string, app: string): DetachedList {
  const fields = { id: randomUUID(), queue, app, sinceMs: Date.now() };
  return { ...fields, member: JSON.stringify(fields) };
}

/** Returns the detached lists of a queue, whichever purge they belong to. */
export async function detachedListsOf(redis: RedisPort, keys: BrokerKeys, queue: string): Promise<DetachedList[]> {
  const members = (await redis.command('ZRANGE', keys.purges, 0, -1)) as string[];
  return members.flatMap(readMember).filter((list) => list.queue === queue);
}

/** Claims and returns a wanted list on which no process has worked for `seconds`, or null if there is none. */
export async function claimAbandonedList(
  redis: RedisPort,
  keys: BrokerKeys,
  seconds: number,
  isWanted: (list: DetachedList) => boolean,
): Promise<DetachedList | null> {
  for (const list of (await IDLE_PURGES.run(redis, keys, seconds)).flatMap(readMember))
    if (isWanted(list) && (await CLAIM_PURGE.run(redis, keys, list, seconds))) return list;
  return null;
}

/** A member that another program has written is skipped, so that it cannot make every purge fail. */
function readMember(member: string): DetachedList[] {
  const fields = jsonOrNull(member);
  return isPlainObject(fields) ? [{ ...fields, member } as DetachedList] : [];
}
