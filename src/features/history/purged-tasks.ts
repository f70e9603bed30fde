/** Remembers which tasks were purged last. A purge causes no event and stores no result, so nothing else shows it. */
import type { RedisPort } from '../../redis/base/port.ts';
import { MAX_NAME_LENGTH } from './changes.ts';
import type { HistoryKeys } from './keys.ts';
import { RECORD_PURGE } from './scripts.ts';

export const MAX_PURGED_IDS = 10_000;
const MAX_AGE_SECONDS = 7 * 86_400;
/** Number of ids per script call, which keeps it to about a millisecond. */
const CHUNK = 500;

export async function recordPurged(redis: RedisPort, keys: HistoryKeys, taskIds: readonly string[]): Promise<void> {
  const ids = taskIds.filter((id) => id.length <= MAX_NAME_LENGTH);
  for (let from = 0; from < ids.length; from += CHUNK)
    await RECORD_PURGE.run(redis, keys, ids.slice(from, from + CHUNK), MAX_PURGED_IDS, MAX_AGE_SECONDS);
}

/** Returns when each of the tasks was purged, if that is remembered, in Unix milliseconds on the clock of Redis. */
export async function readPurged(
  redis: RedisPort,
  keys: HistoryKeys,
  taskIds: readonly string[],
): Promise<Map<string, number>> {
  if (taskIds.length === 0) return new Map();
  const scores = (await redis.command('ZMSCORE', keys.purged, ...taskIds)) as (string | null)[];
  return new Map(taskIds.flatMap((id, at) => (scores[at] == null ? [] : [[id, Number(scores[at]) * 1000]])));
}
