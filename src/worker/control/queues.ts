/**
 * Remote control commands that list and change the queues that a worker consumes. Counterpart: add_consumer,
 * cancel_consumer, active_queues of celery/worker/control.py, and add_task_queue, cancel_task_queue of
 * worker/consumer/consumer.py, 5.6.3.
 *
 * Differs from Celery: for each queue in `celeriac_queue_limits`, `active_queues` reports an extra queue, a Redis list
 * whose length is the number of messages that wait for a limit (see broker/lua/backlog.lua). Tools that sum the lengths
 * of the reported queues then include those messages.
 */
import { EXCHANGE_TYPES, type ExchangeType } from '../../config/entries.ts';
import { backlogName, backlogOwner } from '../../broker/base/keys.ts';
import { queueBindings, type QueueDeclaration } from '../../broker/routing/queue.ts';
import type { Queues } from '../../broker/routing/queues.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../log.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { command, nok, ok, ANY_KWARGS, valueError, type CommandTable } from './command.ts';

export interface QueueCommandPorts {
  readonly config: Pick<Config, 'celeriacQueueLimits'>;
  readonly queues: Queues;
  readonly consumed: () => readonly QueueDeclaration[];
  readonly consume: (queue: QueueDeclaration) => Promise<void>;
  readonly cancel: (name: string) => Promise<void>;
  readonly readPauses: () => void;
  readonly logger: Logger;
}

export function queueCommands(ports: QueueCommandPorts): CommandTable {
  const { config, queues, consumed, consume, cancel, readPauses, logger } = ports;
  return {
    add_consumer: command(
      'add_consumer',
      ['queue', 'exchange?', 'exchange_type?', 'routing_key?', ANY_KWARGS],
      async ({ queue: name, exchange, exchange_type: type, routing_key: routingKey }) => {
        const queueName = nameOf('queue', name);
        const owner = backlogOwner(queueName);
        if (owner !== null) return backlogError(queueName, owner);
        const queue = queues.has(queueName)
          ? queues.get(queueName)
          : {
              name: queueName,
              exchange: nameOf('exchange', exchange ?? queueName),
              exchangeType: exchangeTypeOf(type ?? 'direct'),
              routingKey: nameOf('routing_key', routingKey ?? queueName),
            };
        if (!consumed().some((each) => each.name === queue.name)) {
          logger.info(`Started consuming from ${queueName}`);
          await consume(queue);
        }
        return ok(`add consumer ${queueName}`);
      },
    ),
    cancel_consumer: command('cancel_consumer', ['queue', ANY_KWARGS], async ({ queue }) => {
      const name = nameOf('queue', queue);
      const owner = backlogOwner(name);
      if (owner !== null) return backlogError(name, owner);
      if (consumed().some((each) => each.name === name)) {
        logger.info(`Canceling queue ${name}`);
        await cancel(name);
      }
      return ok(`no longer consuming from ${name}`);
    }),
    celeriac_read_pauses: command('celeriac_read_pauses', [ANY_KWARGS], () => {
      readPauses();
      return ok('reading the paused queues');
    }),
    active_queues: command('active_queues', [], () =>
      consumed().flatMap((queue) =>
        Object.hasOwn(config.celeriacQueueLimits, queue.name)
          ? [describe(queue), describe(backlogOf(queue))]
          : [describe(queue)],
      ),
    ),
  };
}

function backlogOf(queue: QueueDeclaration): QueueDeclaration {
  const name = backlogName(queue.name);
  return { name, exchange: '', exchangeType: 'direct', routingKey: name };
}

function backlogError(name: string, owner: string): { readonly error: string } {
  return nok(
    `${name} is not a queue: its length is the number of tasks in queue ${owner} that wait for a limit or fair scheduling`,
  );
}

function nameOf(what: string, value: unknown): string {
  if (typeof value === 'string' && value !== '') return value;
  throw valueError(`${what} must be a name, not ${pyRepr(value)}`);
}

function exchangeTypeOf(value: unknown): ExchangeType {
  const type = EXCHANGE_TYPES.find((known) => known === value);
  if (type !== undefined) return type;
  throw valueError(`exchange_type must be one of ${EXCHANGE_TYPES.join(', ')}, not ${pyRepr(value)}`);
}

/**
 * Describes a queue in the format of kombu's Queue.as_dict(recurse=True). Fields that do not apply to Redis get kombu's
 * defaults.
 */
function describe(queue: QueueDeclaration): Record<string, unknown> {
  const { name, alias, bindings, isAutoDelete = false } = queue;
  return {
    name,
    exchange: exchangeOf(queue.exchange, queue.exchangeType, queue.deliveryMode),
    routing_key: queue.routingKey,
    queue_arguments: null,
    binding_arguments: null,
    consumer_arguments: null,
    durable: true,
    exclusive: false,
    auto_delete: isAutoDelete,
    no_ack: false,
    alias: alias ?? null,
    bindings:
      bindings === undefined
        ? []
        : queueBindings(queue).map(({ exchange, exchangeType, routingKey }) => ({
            exchange: exchangeOf(exchange, exchangeType),
            routing_key: routingKey,
            arguments: null,
            unbind_arguments: null,
          })),
    no_declare: null,
    expires: null,
    message_ttl: null,
    max_length: null,
    max_length_bytes: null,
    max_priority: null,
  };
}

function exchangeOf(name: string, type: ExchangeType, deliveryMode: number | null = null): Record<string, unknown> {
  return {
    name,
    type,
    arguments: null,
    durable: true,
    passive: false,
    auto_delete: false,
    delivery_mode: deliveryMode,
    no_declare: false,
  };
}
