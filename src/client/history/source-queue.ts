/** Finds the queue that a task came from. Celery stores the message's routing key in the `queue` field of a result. */
import { storedBindings } from '../../broker/admin/bound-queues.ts';
import { matchBindings } from '../../broker/routing/bindings.ts';
import type { HistoryPorts } from './ports.ts';

/**
 * Returns the queues to which a message with this routing key may have gone. A result does not name the exchange, so
 * the bindings of all exchanges count.
 */
export async function queuesForRoutingKey(
  { redis, keys, config }: HistoryPorts,
  routingKey: string,
): Promise<string[]> {
  // Celery addresses a queue on a direct exchange by its name. That is the usual case, and needs no scan of all keys.
  const member = [routingKey, '', routingKey].join(keys.separator);
  if ((await redis.command('SISMEMBER', keys.binding(routingKey), member)) === 1) return [routingKey];
  const bindings = await storedBindings(redis, keys, config);
  if (bindings.some(({ queue }) => queue === routingKey)) return [routingKey];
  const queues = matchBindings(bindings, undefined, routingKey);
  return queues.length === 0 ? [routingKey] : queues.sort();
}
