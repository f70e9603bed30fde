/**
 * With `keepOrder`, a task retains its permit (its share of a concurrency limit) between attempts; see
 * lua/retained-permits.lua. This module finds retained permits whose task will never come back: the message was purged,
 * was run by a Python worker, or was lost with a worker that had acknowledged it early.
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
    // The limits' wait lists are not searched. Normally the permit of a message there records its location, so it is
    // not reported as missing. If it does not, the message is stuck waiting for its own permit, which must be released.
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
