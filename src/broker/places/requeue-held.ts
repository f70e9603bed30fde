/** Requeues one message that a dead worker holds, as a sweep would after the visibility timeout. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerSettings } from '../base/settings.ts';
import { EntryReader } from '../holding/entries.ts';
import { RESTORE_LISTED } from '../leases/scripts.ts';
import { Bindings } from '../routing/bindings.ts';
import type { HeldMessage } from './place.ts';

/** Returns false if the message has been requeued, taken or renewed since it was found, or has no queue. */
export async function requeueHeld(
  redis: RedisPort,
  { keys, prioritySteps, deadletterQueue }: BrokerSettings,
  { field, since }: HeldMessage,
): Promise<boolean> {
  // The script compares the score as text, so it needs the spelling of Redis.
  const score = (await redis.command('ZSCORE', keys.unackedIndex, field)) as string | null;
  if (score === null || Number(score) !== since) return false;
  const entries = new EntryReader(redis, keys, new Bindings(redis, keys), prioritySteps, deadletterQueue);
  const [entry] = (await entries.read([field])).restorable;
  return entry !== undefined && (await RESTORE_LISTED.run(redis, keys, [{ ...entry, score }])) === 1;
}
