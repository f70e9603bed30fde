/**
 * The declaration of a queue: its name, its exchange and its routing keys. Redis stores only its bindings. Counterparts:
 * kombu/entity.py Queue, kombu/common.py Broadcast, 5.6.
 */
import { randomUUID } from 'node:crypto';
import type { ExchangeOptions, ExchangeType, QueueOptions } from '../../config/entries.ts';

/** Binds a queue to an exchange with a routing key. */
export interface QueueBinding {
  readonly exchange: string;
  readonly exchangeType: ExchangeType;
  readonly routingKey: string;
}

export interface QueueDeclaration extends QueueBinding {
  readonly name: string;
  /**
   * An alternative name for selecting the queue. Broadcast queues use it, because their real name differs in each
   * process.
   */
  readonly alias?: string;
  /** Explicit bindings of the queue. If set, the queue's own `exchange` and `routingKey` are used only for sending. */
  readonly bindings?: readonly QueueBinding[];
  /** The `delivery_mode` of messages sent to this queue. @defaultValue `task_default_delivery_mode` */
  readonly deliveryMode?: number;
  /** If true, this fanout queue and its binding are deleted when the worker stops. */
  readonly isAutoDelete?: boolean;
  /**
   * True for a queue created with `Broadcast`. Each consuming process has its own queue, and a process that only sends
   * declares none.
   */
  readonly isBroadcast?: boolean;
}

/** Returns the bindings of a queue. As in kombu, a queue with `bindings` is not also bound to its own exchange. */
export function queueBindings(queue: QueueDeclaration): readonly QueueBinding[] {
  return queue.bindings ?? [queue];
}

/**
 * A queue that delivers a copy of each message to every worker. Declare it with `task_queues: [new Broadcast('news')]`,
 * then send tasks with `queue: 'news'`. Messages are not stored, so a worker that is not connected at that moment
 * misses them.
 */
export class Broadcast implements QueueOptions {
  /** The name of this process's own queue. By default it is `bcast.` followed by a random UUID. */
  readonly name: string;
  /** The name to send tasks to, which is also the name of the fanout exchange. */
  readonly alias: string;
  readonly exchange: ExchangeOptions;
  readonly routingKey?: string;
  /** If true, a worker deletes the queue and its binding when it stops consuming it. */
  readonly autoDelete: boolean;
  /** Distinguishes a broadcast queue from an ordinary entry of `task_queues`. */
  readonly broadcast = true;

  /**
   * @param name - the name of the fanout exchange, which is also the queue name to send tasks to.
   * @param options - `queue` sets a fixed name for this process's queue instead of a generated one. `unique` appends a
   * random suffix to that name.
   */
  constructor(
    name: string,
    options: {
      readonly queue?: string;
      readonly unique?: boolean;
      readonly routingKey?: string;
      readonly autoDelete?: boolean;
    } = {},
  ) {
    const { queue, unique = false, routingKey, autoDelete = true } = options;
    this.name = unique ? `${queue ?? 'bcast'}.${randomUUID()}` : (queue ?? `bcast.${randomUUID()}`);
    this.alias = name;
    this.exchange = { name, type: 'fanout' };
    this.autoDelete = autoDelete;
    if (routingKey !== undefined) this.routingKey = routingKey;
  }
}

/**
 * Returns the `worker_direct` queue, which routes tasks to one specific worker. Counterpart: celery/utils/nodenames.py
 * worker_direct.
 */
export function workerDirectQueue(nodename: string): QueueDeclaration {
  return { name: `${nodename}.dq2`, exchange: 'C.dq2', exchangeType: 'direct', routingKey: nodename };
}
