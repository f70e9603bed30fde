/**
 * Celery's messages do not record when they were sent. celeriac therefore uses version 7 UUIDs, which start with a
 * timestamp, as delivery tags. kombu accepts any unique string as a tag.
 */
import { randomBytes } from 'node:crypto';
import { v7 as uuidv7 } from 'uuid';

const UUID_BYTES = 16;
/** A request for random bytes takes about 5% of a send, so each serves this many tags. */
const TAGS_PER_BLOCK = 256;

let block = Buffer.alloc(0);
let used = 0;
let [msecs, seq] = [0, 0];

/** The tags of one process ascend. Redis sorts parked messages with the same ETA by them. */
export function newDeliveryTag(): string {
  if (used === block.length) [block, used] = [randomBytes(UUID_BYTES * TAGS_PER_BLOCK), 0];
  const random = block.subarray(used, (used += UUID_BYTES));
  const now = Date.now();
  seq = now > msecs ? random.readUInt32BE() >>> 1 : seq + 1;
  msecs = Math.max(msecs, now);
  return uuidv7({ random, msecs, seq });
}

/**
 * Returns the send time in a delivery tag, in Unix milliseconds by the sender's clock. Returns null if the tag has no
 * timestamp, as with tags from Python.
 */
export function sentAtMs(tag: unknown): number | null {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7[\da-f]{3}-/u.exec(String(tag)) ?? [];
  return high === undefined || low === undefined ? null : Number.parseInt(high + low, 16);
}
