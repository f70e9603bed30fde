/**
 * The model's senders have the default retry policy: they give up at the fourth loss of their connection, unless one in
 * between has lasted two seconds. A scenario can lose connections faster than that, so it waits before it would.
 */
import type { RedisPort } from '../../../src/redis/base/port.ts';

const MAX_RETRIES = 3;
const STABLE_AFTER_MS = 2000;
/** The reply to a send, and one other reply. */
const MAX_LOSSES_PER_ACTION = 2;

/** Returns a function that says whether the connection can outlast the losses of one more action. */
export function watchRetries(broker: RedisPort): () => boolean {
  let [used, stableAt] = [0, Infinity];
  broker.on('retrying', (_delayMs, attempt) => ([used, stableAt] = [attempt, Infinity]));
  broker.on('ready', () => (stableAt = performance.now() + STABLE_AFTER_MS));
  broker.on('gaveUp', () => (used = 0));
  return () => used + MAX_LOSSES_PER_ACTION <= MAX_RETRIES || performance.now() > stableAt;
}
