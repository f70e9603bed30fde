/** Measures how long the oldest message of a queue has waited, for `celeriac queues` and the metrics. */
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { sentAtMs } from '../base/delivery-tag.ts';
import { readMessage, type PlaceSettings } from './place.ts';
import { Places } from './places.ts';

/** TTL of the key that records when a message was first seen at the front of its queue. Each sighting renews it. */
const FIRST_SEEN_SECONDS = 86_400;

/**
 * Returns the age of the oldest message that is queued or waits for a limit, or null if there is none. Python's messages
 * have no send time. Their age counts from when any process first saw them at the front, and is not exact.
 */
export async function oldestIn(
  redis: RedisPort,
  settings: PlaceSettings,
  queue: string,
): Promise<{ readonly seconds: number; readonly isExact: boolean } | null> {
  const places = new Places(redis, settings);
  const texts = [...(await places.heads(queue)).map(({ raw }) => raw), await places.firstLimited(queue)];
  const envelopes = texts.flatMap((raw) => (raw === null ? [] : (readMessage(raw)?.envelope ?? [])));
  if (envelopes.length === 0) return null;
  let [sinceMs, isExact] = [Infinity, true];
  for (const { headers, properties } of envelopes) {
    const tag = String(properties['delivery_tag']);
    const sentMs = sentAtMs(tag);
    // Count a message's age from its ETA if that is later than its send time, because it was not meant to run earlier.
    const etaMs = typeof headers['eta'] === 'string' ? (parseIso8601(headers['eta'])?.epochMs ?? 0) : 0;
    sinceMs = Math.min(sinceMs, Math.max(sentMs ?? (await firstSeenMs(redis, settings.keys.firstSeen(tag))), etaMs));
    isExact &&= sentMs !== null;
  }
  return { seconds: Math.max(0, Math.round((Date.now() - sinceMs) / 1000)), isExact };
}

async function firstSeenMs(redis: RedisPort, key: string): Promise<number> {
  // Store the current time unless one is stored already, then read the stored time. If Redis is full or read-only, the
  // SET fails and the GET may find nothing; the message then counts as first seen now, with age 0.
  const [, seen] = await redis.pipeline([
    ['SET', key, Date.now(), 'NX', 'EX', FIRST_SEEN_SECONDS],
    ['GET', key],
    ['EXPIRE', key, FIRST_SEEN_SECONDS],
  ]);
  return Number(seen) || Date.now();
}
