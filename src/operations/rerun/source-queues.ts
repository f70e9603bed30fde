/** Finds the queue that a task came from. Celery stores the message's routing key in the `queue` field of a result. */
import { storedBindings } from '../../broker/admin/bound-queues.ts';
import { matchBindings, type Binding } from '../../broker/routing/bindings.ts';
import type { HistoryPorts } from './ports.ts';

/**
 * Returns a function that finds the queues to which a message with a routing key may have gone. A result does not name
 * the exchange, so the bindings of all exchanges count. Reading them scans all keys, so the function does that at most
 * once. Use one for each request.
 */
export function sourceQueueFinder({ redis, config, settings: { keys } }: HistoryPorts) {
  let reading: Promise<Binding[]> | undefined;
  return async (routingKey: string): Promise<string[]> => {
    // Celery addresses a queue on a direct exchange by its name. Usually the exchange has that name too.
    const member = [routingKey, '', routingKey].join(keys.separator);
    if ((await redis.command('SISMEMBER', keys.binding(routingKey), member)) === 1) return [routingKey];
    const bindings = await (reading ??= storedBindings(redis, keys, config));
    if (bindings.some(({ queue }) => queue === routingKey)) return [routingKey];
    const queues = matchBindings(bindings, undefined, routingKey);
    return queues.length === 0 ? [routingKey] : queues.sort();
  };
}
