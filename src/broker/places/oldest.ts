/** Measures how long the oldest message of a queue has waited, for `celeriac queues` and the metrics. */
import type { RedisPort } from '../../redis/base/port.ts';
import { sentAtMs } from '../base/delivery-tag.ts';
import { etaMsOf, firstSeenMs, tagOf } from './first-seen.ts';
import { readMessage, type PlaceSettings } from './place.ts';
import { Places } from './places.ts';

/**
 * Returns the age of the oldest message that is due and queued, or waits for a limit, or null if there is none. Python's messages
 * have no send time. Their age counts from when any process first saw them, and is a lower bound.
 */
export async function oldestIn(
  redis: RedisPort,
  settings: PlaceSettings,
  queue: string,
): Promise<{ readonly seconds: number; readonly isExact: boolean } | null> {
  const nowMs = Date.now();
  const places = new Places(redis, settings);
  const firsts = [{ list: null, raw: await places.firstLimited(queue) }, ...(await places.heads(queue))];
  const fronts = firsts.flatMap(({ list, raw }) => {
    const message = raw === null ? null : readMessage(raw);
    return message === null || etaMsOf(message) > nowMs ? [] : [{ list, message, sentMs: sentAtMs(tagOf(message)) }];
  });
  if (fronts.length === 0) return null;
  const undated = fronts.filter(({ sentMs }) => sentMs === null);
  const sinceMs = Math.min(
    ...fronts.map(({ message, sentMs }) => Math.max(sentMs ?? Infinity, etaMsOf(message))),
    undated.length === 0 ? Infinity : await firstSeenMs(redis, settings.keys.firstSeen(queue), undated),
  );
  return { seconds: Math.max(0, Math.round((nowMs - sinceMs) / 1000)), isExact: undated.length === 0 };
}
