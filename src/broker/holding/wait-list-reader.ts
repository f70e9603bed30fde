/**
 * Reads the messages that wait for a limit in wait list order, so that callers can preserve that order. The scores in
 * `waiting:<queue>` cannot be used for ordering. They only stop visibility timeout sweeps from restoring the messages.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { READ_LINES } from './scripts.ts';

const LINES = 100;
const PLACES = 100;

/**
 * Yields the `unacked` fields of a queue's waiting messages, a page at a time.
 *
 * @param from - `first` reads each wait list from the front, and `last` reads it backward
 */
export async function* linedUp(
  redis: RedisPort,
  keys: BrokerKeys,
  queue: string,
  from: 'first' | 'last',
): AsyncGenerator<readonly string[]> {
  const names = (await redis.command('ZRANGE', keys.lines(queue), 0, -1)) as string[];
  for (let at = 0; at < names.length; at += LINES) {
    const lines = names.slice(at, at + LINES);
    for (let place = 0, hasMore = true; hasMore; place += PLACES) {
      const first = from === 'first' ? place : -place - PLACES;
      const page = await READ_LINES.run(redis, keys, queue, lines, first, first + PLACES - 1);
      hasMore = page.hasMore;
      yield from === 'first' ? page.fields : page.fields.toReversed();
    }
  }
}
