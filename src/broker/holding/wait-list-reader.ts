/**
 * Reads the messages that wait for a concurrency or rate limit, in the order in which they are to start. That order is
 * stored in one wait list per limit key. The scores in `waiting:<queue>` do not give it: they only keep the messages
 * from being restored after the visibility timeout.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { READ_WAIT_LISTS } from './scripts.ts';

const LISTS_PER_CALL = 100;
const ITEMS_PER_LIST = 100;

/**
 * Yields the `unacked` fields of a queue's waiting messages, a page at a time.
 *
 * @param from - `first` reads each wait list from the front, and `last` reads it backward
 */
export async function* readWaitLists(
  redis: RedisPort,
  keys: BrokerKeys,
  queue: string,
  from: 'first' | 'last',
): AsyncGenerator<readonly string[]> {
  const names = (await redis.command('ZRANGE', keys.waitLists(queue), 0, -1)) as string[];
  for (let at = 0; at < names.length; at += LISTS_PER_CALL) {
    const waitLists = names.slice(at, at + LISTS_PER_CALL);
    for (let offset = 0, hasMore = true; hasMore; offset += ITEMS_PER_LIST) {
      const first = from === 'first' ? offset : -offset - ITEMS_PER_LIST;
      const page = await READ_WAIT_LISTS.run(redis, keys, queue, waitLists, first, first + ITEMS_PER_LIST - 1);
      hasMore = page.hasMore;
      yield from === 'first' ? page.fields : page.fields.toReversed();
    }
  }
}
