/** Finds the queue that was probably meant, if tasks wait in one without a consumer. */
import { editDistance, nearestName } from '../../../util/values/nearest.ts';
import type { Fleet } from '../../base/fleet.ts';

/** Returns the queues that have a consumer. */
export async function servedQueues(fleet: Fleet): Promise<string[]> {
  const replies = [...(await fleet.queuesByNode()).values()].flat().map(({ name }) => name);
  return [...new Set([...replies, ...fleet.knownQueues.filter((name) => fleet.celeriacConsumersOf(name).length > 0)])];
}

const withoutNumbers = (name: string): string => name.replaceAll(/\d+/gu, '0');

export function similarQueue(queue: string, served: readonly string[]): string | null {
  // Queues that differ only in a number are shards or versions.
  const others = served.filter((name) => withoutNumbers(name) !== withoutNumbers(queue));
  const byLowerCase = new Map(others.map((name) => [name.toLowerCase(), name]));
  const own = queue.toLowerCase();
  const nearest = nearestName(own, byLowerCase.keys());
  // Two edits turn any short name into another.
  return nearest === null || editDistance(own, nearest) > own.length / 2 ? null : (byLowerCase.get(nearest) ?? null);
}
