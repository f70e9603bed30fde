/** Lists the queues with their message counts, the age of their oldest message, and their consumers. */
import { sentAtMs } from '../../broker/base/delivery-tag.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { readMessage } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** The message counts and consumers of one queue, as `app.control.listQueues()` reports them. */
export interface QueueStatus {
  /** The name of the queue, as in the option `-Q`. */
  readonly name: string;
  /** Number of messages that are ready for a worker to take. */
  readonly queued: number;
  /**
   * Number of messages waiting for an ETA, a retry delay, a debounce period, or another task with the same `unique`
   * key.
   */
  readonly scheduled: number;
  /**
   * Number of messages held back by a concurrency limit, a rate limit or round-robin scheduling between keys
   * (`fairBy`).
   */
  readonly limited: number;
  /**
   * Number of messages that workers have taken but not yet acknowledged. Running tasks that were acknowledged early are
   * not counted.
   */
  readonly reserved: number;
  /** Number of dead letters that came from this queue. */
  readonly deadLetters: number;
  /**
   * Age of the oldest message counted in `queued` or `limited`, or null if there is none. Messages from Python have no
   * send time, so their age is counted from the first `listQueues` call that saw them at the front of the queue, and
   * `isExact` is false.
   */
  readonly oldest: { readonly seconds: number; readonly isExact: boolean } | null;
  /** Node names of the workers that consume the queue. celeriac workers are listed even while the queue is paused. */
  readonly consumers: readonly string[];
  /** The time at which the queue was paused, or null if it is not paused. */
  readonly pausedSince: Date | null;
}

export interface ListQueuesOptions {
  /** Seconds to wait for workers to reply. @defaultValue 1 */
  readonly timeout?: number | undefined;
}

/** TTL of the key that records when a message was first seen at the front of its queue. */
const FIRST_SEEN_SECONDS = 86_400;

/** Returns the status of every queue that is configured, consumed, paused or not empty, sorted by name. */
export async function listQueues(
  ports: OperationsPorts,
  { timeout = 1 }: ListQueuesOptions = {},
): Promise<QueueStatus[]> {
  const { redis, settings } = ports;
  const places = new Places(redis, settings);
  const fleet = await Fleet.open(ports, timeout);
  const pauses = await new PausedQueues(redis, settings.keys).all();
  const deadLetters = await places.countDeadLetters();
  const names = [...new Set([...(await fleet.allQueues()), ...pauses.keys(), ...deadLetters.keys()])].sort();
  const taken = await places.countTaken(names);
  const statuses = [...(await places.count(names))].map(async ([name, { queued, parked, limited }]) => {
    const pause = pauses.get(name);
    return {
      name,
      queued,
      scheduled: parked,
      limited,
      reserved: taken.get(name) ?? 0,
      deadLetters: deadLetters.get(name) ?? 0,
      oldest: queued + limited === 0 ? null : await oldestIn(ports, places, name),
      consumers: await fleet.consumersOf(name),
      pausedSince: pause === undefined ? null : new Date(pause.since * 1000),
    };
  });
  return (await Promise.all(statuses)).filter((status) => ports.queueNames.includes(status.name) || isInUse(status));
}

function isInUse({ queued, scheduled, limited, reserved, deadLetters, consumers, pausedSince }: QueueStatus): boolean {
  return queued + scheduled + limited + reserved + deadLetters + consumers.length > 0 || pausedSince !== null;
}

async function oldestIn(ports: OperationsPorts, places: Places, queue: string): Promise<QueueStatus['oldest']> {
  const texts = [...(await places.heads(queue)).map(({ raw }) => raw), await places.firstLimited(queue)];
  const envelopes = texts.flatMap((raw) => (raw === null ? [] : (readMessage(raw)?.envelope ?? [])));
  if (envelopes.length === 0) return null;
  let [sinceMs, isExact] = [Infinity, true];
  for (const { headers, properties } of envelopes) {
    const tag = String(properties['delivery_tag']);
    const sentMs = sentAtMs(tag);
    // Count a message's age from its ETA if that is later than its send time, because it was not meant to run earlier.
    const etaMs = typeof headers['eta'] === 'string' ? (parseIso8601(headers['eta'])?.epochMs ?? 0) : 0;
    sinceMs = Math.min(sinceMs, Math.max(sentMs ?? (await firstSeenMs(ports, tag)), etaMs));
    isExact &&= sentMs !== null;
  }
  return { seconds: Math.max(0, Math.round((Date.now() - sinceMs) / 1000)), isExact };
}

async function firstSeenMs({ redis, settings }: OperationsPorts, tag: string): Promise<number> {
  const key = settings.keys.firstSeen(tag);
  // Store the current time unless one is stored already, then read the stored time. If Redis is full or read-only, the
  // SET fails and the GET may find nothing; the message then counts as first seen now, with age 0.
  const [, seen] = await redis.pipeline([
    ['SET', key, Date.now(), 'NX', 'EX', FIRST_SEEN_SECONDS],
    ['GET', key],
  ]);
  return Number(seen) || Date.now();
}
