/** Finds out with one command whether events were recorded, so that an idle manager need not refresh its history. */
import type { HistoryKeys } from '../../features/history/keys.ts';
import type { RedisPort } from '../../redis/base/port.ts';

/** Returns a function that reports whether the stream of events has grown since its previous call. */
export function newEventsCheck(redis: RedisPort, keys: HistoryKeys): () => Promise<boolean> {
  let from = '-';
  return async () => {
    const [newest] = (await redis.commandBuffers('XREVRANGE', keys.events, '+', from, 'COUNT', 1)) as [Buffer][];
    if (newest !== undefined) from = `(${newest[0].toString()}`;
    return newest !== undefined;
  };
}
