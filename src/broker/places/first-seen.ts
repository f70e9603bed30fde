/**
 * Dates messages that have no send time by when any process first saw them. The front of a moving queue is new each
 * time, so a few messages from its back serve as markers: one that is still in the list has waited since it was seen.
 *
 * Each queue has one record. Every entry is true by itself, so a write that is overwritten or refused only lowers the age.
 */
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { readMessage, type Message } from './place.ts';

/** A message's delivery tag or, with its list, its whole text, which LPOS needs. */
type Sighting = readonly [sinceMs: number, text: string, list?: string];

const TTL_SECONDS = 3600;
const MAX_MARKERS = 8;
const MAX_MARKER_LENGTH = 16_384;
/** Markers are at most this far from the front, which bounds the search for them. */
const MAX_DEPTH = 25_000;
/** The time between markers as a share of the age, which drops by as much when the oldest marker leaves. */
const MARKER_SPACING = 0.25;

export const tagOf = ({ envelope }: Message): string => String(envelope.properties['delivery_tag']);

/** Returns the ETA, or 0. An age counts from then at the earliest, because the task was not meant to run before. */
export function etaMsOf({ envelope: { headers } }: Message): number {
  return typeof headers['eta'] === 'string' ? (parseIso8601(headers['eta'])?.epochMs ?? 0) : 0;
}

/**
 * Returns the earliest time since which a message of the queue is known to wait.
 * @param fronts - its first messages, that of the lowest priority last. One that waits for a limit has no list
 */
export async function firstSeenMs(
  redis: RedisPort,
  key: string,
  fronts: readonly { readonly list: string | null; readonly message: Message }[],
): Promise<number> {
  const known = parse((await redis.pipeline([['GET', key]]))[0]);
  const markers = known.filter(([, , list]) => list !== undefined);
  while (markers[0] !== undefined && !(await isQueued(redis, markers[0]))) markers.shift();
  const ageAt = (index: number): number => Date.now() - (markers.at(index)?.[0] ?? 0);
  const list = fronts.at(-1)?.list ?? null;
  if (list !== null && ageAt(-1) >= MARKER_SPACING * ageAt(0)) markers.push(...(await newMarker(redis, list)));
  // The earliest markers are the closest together.
  if (markers.length > MAX_MARKERS) markers.splice(1, 1);
  const seen = fronts.map(
    ({ message }): Sighting =>
      known.find(([, tag]) => tag === tagOf(message)) ?? [Math.max(Date.now(), etaMsOf(message)), tagOf(message)],
  );
  // A pipeline returns the refusal of a full or read-only server, instead of throwing it.
  await redis.pipeline([['SET', key, JSON.stringify([...seen, ...markers]), 'EX', TTL_SECONDS]]);
  return Math.min(...seen.map(([sinceMs]) => sinceMs), markers[0]?.[0] ?? Infinity);
}

async function isQueued(redis: RedisPort, [, raw, list = '']: Sighting): Promise<boolean> {
  // Requeued messages go to the front, and push a marker back.
  const [index] = await redis.pipeline([['LPOS', list, raw, 'RANK', -1, 'MAXLEN', 2 * MAX_DEPTH]]);
  return typeof index === 'number';
}

async function newMarker(redis: RedisPort, list: string): Promise<Sighting[]> {
  const [deepest, newest] = await redis.pipeline([-MAX_DEPTH, 0].map((index) => ['LINDEX', list, index] as const));
  const raw = deepest ?? newest;
  if (typeof raw !== 'string' || raw.length > MAX_MARKER_LENGTH) return [];
  const message = readMessage(raw);
  return message === null || etaMsOf(message) > Date.now() ? [] : [[Date.now(), raw, list]];
}

function parse(stored: unknown): Sighting[] {
  try {
    return (JSON.parse(String(stored)) as Sighting[]).filter(([sinceMs]) => Number.isFinite(sinceMs));
  } catch {
    return [];
  }
}
