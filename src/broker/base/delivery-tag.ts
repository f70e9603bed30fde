/**
 * Celery's messages do not record when they were sent. celeriac therefore uses version 7 UUIDs, which start with a
 * timestamp, as delivery tags. kombu accepts any unique string as a tag.
 */
import { v7 as uuidv7 } from 'uuid';

export const newDeliveryTag = (): string => uuidv7();

/**
 * Returns the send time in a delivery tag, in Unix milliseconds by the sender's clock. Returns null if the tag has no
 * timestamp, as with tags from Python.
 */
export function sentAtMs(tag: unknown): number | null {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7[\da-f]{3}-/u.exec(String(tag)) ?? [];
  return high === undefined || low === undefined ? null : Number.parseInt(high + low, 16);
}
