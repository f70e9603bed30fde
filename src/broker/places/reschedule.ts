/**
 * Changes when a waiting message runs, by editing its headers. Workers of both languages and of all releases obey
 * those, wherever the message goes afterwards.
 */
import { setHeader } from '../../protocol/set-header.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { repeatable } from '../base/once.ts';
import { EntryReader, toFirstList } from '../holding/entries.ts';
import { splitPosition } from '../holding/position.ts';
import { REQUEUE } from '../holding/scripts.ts';
import { Bindings } from '../routing/bindings.ts';
import type { Browsed } from './browser.ts';
import type { ParkedMessage, PlaceSettings } from './place.ts';
import { EDIT_QUEUED, EDIT_UNACKED, MOVE_PARKED } from './scripts.ts';

/** An expiry time that has passed by any worker's clock. */
export const LONG_EXPIRED = '2000-01-01T00:00:00+00:00';

const withEta = (raw: string, eta: Date): string => setHeader(raw, 'eta', eta.toISOString().replace('Z', '000+00:00'));

/**
 * Sets a parked message's ETA and its due time in one fenced step.
 * @param text - its entry, as the browser has read it
 * @returns false if the message has moved or changed since
 */
export function moveParked(
  redis: RedisPort,
  { keys }: PlaceSettings,
  message: ParkedMessage,
  text: string,
  eta: Date,
): Promise<boolean> {
  const edited = text.replace(message.raw, (raw) => withEta(raw, eta));
  return MOVE_PARKED.run(redis, keys, message, text, edited, eta);
}

/**
 * Sets a parked message's ETA to now, and moves it to the front of its list in one fenced step.
 * @returns false if the message is no longer parked
 */
export async function startParked(
  redis: RedisPort,
  { keys, prioritySteps }: PlaceSettings,
  { field, queue }: ParkedMessage,
): Promise<boolean> {
  const reader = new EntryReader(redis, keys, new Bindings(redis, keys), prioritySteps);
  for (let tried: Buffer | undefined; ;) {
    const { restorable } = await reader.read([field], (raw) => withEta(raw, new Date()));
    const expected = restorable[0]?.entry;
    // A revoke may edit the entry after it was read. If it is unchanged, the last try failed because it has moved.
    if (expected === undefined || tried?.equals(expected) === true) return false;
    const messages = toFirstList(restorable).map((message) => ({ ...message, expected }));
    const request = { owner: keys.parked(queue), to: 'front', messages } as const;
    if ((await REQUEUE.run(redis, repeatable(keys), keys, request)).count > 0) return true;
    tried = expected;
  }
}

/**
 * Sets the ETA of a message in a list, where it keeps its place. With `keepOrder`, it gets a new position when it is taken.
 * @returns false if the message has moved or changed since
 */
export function moveQueued(redis: RedisPort, found: Browsed, eta: Date): Promise<boolean> {
  return editQueued(redis, found, withEta(splitPosition(found.message.raw).message.toString(), eta));
}

async function editQueued(redis: RedisPort, { message, position }: Browsed, edited: string): Promise<boolean> {
  if (message.place !== 'queued') return false;
  let { offset } = position;
  while (offset > 0) offset = await EDIT_QUEUED.run(redis, message.list, { ...position, offset }, message.raw, edited);
  return offset < 0;
}

/**
 * Makes a message expire where it is, unless it has moved or changed. The worker that takes it then stores REVOKED and
 * ends its chord or chain, which deleting the message would not do.
 */
export async function expire(redis: RedisPort, { keys }: PlaceSettings, found: Browsed): Promise<void> {
  const { message, text } = found;
  const edited = setHeader(message.raw, 'expires', LONG_EXPIRED);
  if (message.place === 'queued') await editQueued(redis, found, edited);
  else
    await EDIT_UNACKED.run(
      redis,
      keys,
      message.field,
      text,
      text.replace(message.raw, () => edited),
    );
}
