/**
 * Finds the places of `keepOrder` (lua/retained-permits.lua) whose task will never come: its message was purged, a Python worker has run it,
 * or it was lost with a worker that had acknowledged it early.
 */
import type { Found, PlaceSettings } from '../broker/places/place.ts';
import { Places } from '../broker/places/places.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { CHECK_KEPT } from './scripts.ts';

export interface KeptPlace {
  readonly id: string;
  /** Tells this place from one that the same task keeps later. */
  readonly since: string;
}

/** @param consumed - queues to search besides those that the places name. */
export async function abandonedPlaces(
  redis: RedisPort,
  settings: PlaceSettings,
  consumed: readonly string[],
): Promise<KeptPlace[]> {
  const { keys } = settings;
  let missing = await CHECK_KEPT.run(redis, keys, []);
  // One search can miss a message that is on its way back to its list.
  for (let search = 0; search < 2 && missing.length > 0; search += 1) {
    const queues = [...new Set([...consumed, ...missing.map(({ lineName }) => decodeURIComponent(lineName))])];
    // A message in a line is left out: if it had resumed its place on the way there, the place would name it.
    const { found } = await new Places(redis, settings).find(
      missing.map(({ id }) => id),
      { queues, otherQueues: true, places: ['queued', 'arriving', 'held', 'parked'] },
    );
    const messages = new Map<string | null, Found>(found.map((message) => [message.taskId, message]));
    const located = missing.flatMap((place) => {
      const message = messages.get(place.id);
      return message !== undefined && 'field' in message ? [{ ...place, field: message.field }] : [];
    });
    if (located.length > 0) await CHECK_KEPT.run(redis, keys, located);
    missing = missing.filter(({ id }) => !messages.has(id));
  }
  return missing;
}
