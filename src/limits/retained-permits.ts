/**
 * Finds retained permits (`keepOrder`, see lua/retained-permits.lua) whose task will never arrive. This happens if the
 * message was purged, was run by a Python worker, or was lost with a worker that had acknowledged it early.
 */
import type { Found, PlaceSettings } from '../broker/places/place.ts';
import { Places } from '../broker/places/places.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { CHECK_RETAINED } from './scripts.ts';

export interface RetainedPermit {
  readonly id: string;
  /** Time at which the permit was retained. Distinguishes it from a permit that the same task retains later. */
  readonly since: string;
}

/**
 * Returns the retained permits whose message no longer exists.
 *
 * @param consumed - queues to search in addition to those recorded in the permits
 */
export async function abandonedPermits(
  redis: RedisPort,
  settings: PlaceSettings,
  consumed: readonly string[],
): Promise<RetainedPermit[]> {
  const { keys } = settings;
  let missing = await CHECK_RETAINED.run(redis, keys, []);
  // Search twice, because a single search can miss a message that is being requeued at that moment.
  for (let search = 0; search < 2 && missing.length > 0; search += 1) {
    const queues = [...new Set([...consumed, ...missing.map(({ lineName }) => decodeURIComponent(lineName))])];
    // Wait lists are not searched. A message that joined one correctly is already recorded in its permit, and any other
    // message there would be blocked by its own permit.
    const { found } = await new Places(redis, settings).find(
      missing.map(({ id }) => id),
      { queues, otherQueues: true, places: ['queued', 'arriving', 'held', 'parked'] },
    );
    const messages = new Map<string | null, Found>(found.map((message) => [message.taskId, message]));
    const located = missing.flatMap((permit) => {
      const message = messages.get(permit.id);
      return message !== undefined && 'field' in message ? [{ ...permit, field: message.field }] : [];
    });
    if (located.length > 0) await CHECK_RETAINED.run(redis, keys, located);
    missing = missing.filter(({ id }) => !messages.has(id));
  }
  return missing;
}
