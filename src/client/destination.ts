/**
 * Resolves where a task message is published: directly to a queue, or to an exchange with a routing key.
 * Counterpart: celery/app/amqp.py AMQP._create_task_sender (send_task_message), 5.6.3.
 */
import type { QueueDeclaration } from '../broker/routing/queue.ts';
import type { Queues } from '../broker/routing/queues.ts';

export interface Destination {
  /** The exchange name. '' is the anonymous exchange, for which the routing key is the queue name. */
  readonly exchange: string;
  readonly routingKey: string;
  /** The target queue. Undefined if the caller gave only an exchange and routing key, and there is no default queue. */
  readonly queue: QueueDeclaration | undefined;
}

/** The routing options that a caller can set. */
export interface Route {
  readonly queue?: string | undefined;
  readonly exchange?: string | undefined;
  readonly routingKey?: string | undefined;
}

/**
 * Resolves routing options to a destination. A queue on a direct exchange is addressed by its name. A named exchange is
 * used only if the caller sets both `exchange` and `routingKey`, or if the queue is bound to another type of exchange.
 *
 * @throws ConfigError if the queue is unknown and may not be created automatically.
 */
export function destinationOf(queues: Queues, { queue: name, exchange, routingKey }: Route): Destination {
  if (!name && exchange && routingKey) {
    return { exchange, routingKey, queue: queues.find(queues.defaultName) };
  }
  const queue = queues.get(name || queues.defaultName);
  if ((!exchange || !routingKey) && queue.exchangeType === 'direct')
    return { exchange: '', routingKey: queue.name, queue };
  if (exchange) return { exchange, routingKey: routingKey ?? '', queue };
  return { exchange: queue.exchange, routingKey: routingKey || queue.routingKey, queue };
}
