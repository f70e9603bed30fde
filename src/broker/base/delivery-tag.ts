/**
 * Celery's messages do not record when they were sent. celeriac therefore uses version 7 UUIDs, which start with a
 * timestamp, as delivery tags. kombu accepts any unique string as a tag.
 */
import { randomUUID } from 'node:crypto';

let prefixMs = 0;
let prefix = '';

/**
 * Returns a version 7 UUID. Node 20 cannot generate one, so this overwrites the first 48 bits of a version 4 UUID with
 * the time.
 */
export function newDeliveryTag(): string {
  const now = Date.now();
  if (now !== prefixMs) {
    const hex = now.toString(16).padStart(12, '0');
    prefix = `${hex.slice(0, 8)}-${hex.slice(8)}-7`;
    prefixMs = now;
  }
  return prefix + randomUUID().slice(prefix.length);
}

/**
 * Returns the send time in a delivery tag, in Unix milliseconds by the sender's clock. Returns null if the tag has no
 * timestamp, as with tags from Python.
 */
export function sentAtMs(tag: unknown): number | null {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7[\da-f]{3}-/u.exec(String(tag)) ?? [];
  return high === undefined || low === undefined ? null : Number.parseInt(high + low, 16);
}
