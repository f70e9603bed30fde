/**
 * Reads parked (ETA) messages for `inspect scheduled`. No worker owns them, so the live workers partition them by hash.
 * Each message is always reported by the same worker, until a worker joins or leaves.
 */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { READ_PARKED, READ_SMALL_ENTRIES } from './scripts.ts';

export interface ScheduledMessages {
  /** The ETA messages that this worker reports, in ETA order within each queue. */
  readonly messages: readonly { readonly queue: string; readonly raw: string }[];
  /** Total number of ETA messages per queue, including those that other workers report. */
  readonly counts: Readonly<Record<string, number>>;
}

/** Maximum number of ETA messages considered per queue. */
const MAX_FIELDS = 50_000;
const MAX_BYTES = 1_048_576;
const CHUNK = 100;

export async function readScheduled(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  { instance, limit }: { readonly instance: string; readonly limit: number },
): Promise<ScheduledMessages> {
  const messages: { queue: string; raw: string }[] = [];
  const counts: Record<string, number> = {};
  for (const queue of queues) {
    const { living, count, fields } = await READ_PARKED.run(redis, keys, queue, MAX_FIELDS);
    counts[queue] = count;
    const own = fields.filter((field) => reporterOf(field, living) === instance).slice(0, limit - messages.length);
    for (let at = 0; at < own.length; at += CHUNK) {
      const entries = await READ_SMALL_ENTRIES.run(redis, keys, MAX_BYTES, own.slice(at, at + CHUNK));
      for (const entry of entries) messages.push({ queue, raw: unwrapEntry(entry).raw });
    }
  }
  return { messages, counts };
}

/**
 * Returns which of the `living` workers lists this message in `inspect scheduled`. With rendezvous hashing, a worker
 * that starts or stops changes only its own share of the messages.
 */
export function reporterOf(field: string, living: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestScore = -1;
  for (const instance of living) {
    const score = hash(instance + field);
    if (score <= bestScore) continue;
    bestScore = score;
    best = instance;
  }
  return best;
}

/** Computes the 32-bit FNV-1a hash of a string. */
function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i += 1) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  return value >>> 0;
}
