/**
 * The registry of an app's queues. It starts with `task_queues`, or with the default queue if that is not set. Other
 * queues are added on first use if `task_create_missing_queues` allows it. Counterpart: celery/app/amqp.py Queues and
 * AMQP.Queues, 5.6.3.
 *
 * Differs from Celery: sending to a new queue registers the queue, but does not make a worker consume it.
 */
import type { ExchangeType } from '../../config/entries.ts';
import type { Config } from '../../config/config.ts';
import { ConfigError } from '../../errors.ts';
import { nearestName } from '../../util/values/nearest.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { queueBindings, workerDirectQueue, type QueueDeclaration } from './queue.ts';
import { readExchangeType, readQueue, type QueueDefaults } from './read-queue.ts';
import { brokerSettings } from '../base/settings.ts';

/** The options that select which queues a worker consumes. */
export interface QueueSelection {
  /** Consume only these queues (`-Q`). */
  readonly include?: readonly string[] | undefined;
  /** Consume all queues except these (`-X`). */
  readonly exclude?: readonly string[] | undefined;
  readonly nodename: string;
}

export class Queues {
  readonly defaults: QueueDefaults;
  readonly #config: Config;
  readonly #keys: BrokerKeys;
  readonly #configured: readonly QueueDeclaration[];
  readonly #byName = new Map<string, QueueDeclaration>();
  readonly #exchangeTypes = new Map<string, ExchangeType>();

  /** @throws ConfigError if a queue setting is invalid, or if two settings contradict each other. */
  constructor(config: Config) {
    this.#config = config;
    this.#keys = brokerSettings(config, 'write').keys;
    const name = config.taskDefaultQueue;
    this.defaults = {
      exchange: config.taskDefaultExchange || name,
      exchangeType: readExchangeType(config.taskDefaultExchangeType, 'task_default_exchange_type'),
      routingKey: config.taskDefaultRoutingKey || name,
    };
    const declared = readTaskQueues(config.taskQueues, this.defaults, (missing) => this.#missing(missing));
    this.#configured = declared.length > 0 ? declared : [{ name, ...this.defaults }];
    for (const queue of this.#configured) {
      if (this.#byName.has(queue.name)) throw new ConfigError(`task_queues: queue "${queue.name}" is declared twice`);
      this.declare(queue);
    }
  }

  /** All configured queues, plus the queues created at runtime. */
  get all(): Iterable<QueueDeclaration> {
    return this.#byName.values();
  }

  /** Maps each exchange that a known queue is bound to, to its type. */
  get exchangeTypes(): ReadonlyMap<string, ExchangeType> {
    return this.#exchangeTypes;
  }

  /** The name of the queue for tasks that do not specify one. */
  get defaultName(): string {
    return this.#config.taskDefaultQueue;
  }

  /**
   * Returns the queue with this name or alias, creating it if needed.
   *
   * @throws ConfigError if the queue is unknown and `task_create_missing_queues` is disabled.
   */
  get(name: string): QueueDeclaration {
    const queue = this.find(name);
    if (queue !== undefined) return queue;
    const known = this.#configured.map((each) => each.alias ?? each.name);
    const nearest = nearestName(name, known);
    throw new ConfigError(
      `unknown queue ${JSON.stringify(name)} (known: ${known.join(', ')})${nearest === null ? '' : `, did you mean "${nearest}"?`} ` +
        'Add it to task_queues, or set task_create_missing_queues to true',
    );
  }

  /** Like `get`, but returns undefined instead of throwing if the queue is unknown and may not be created. */
  find(name: string): QueueDeclaration | undefined {
    const known = this.#known(name);
    if (known !== undefined || !this.#config.taskCreateMissingQueues) return known;
    const made = this.#missing(name);
    this.declare(made);
    return made;
  }

  /** Returns true if a queue with this name or alias is configured or was created at runtime. */
  has(name: string): boolean {
    return this.#known(name) !== undefined;
  }

  /**
   * Returns the queues that a worker should consume. @throws ConfigError if a name is unknown, or if no queue is left.
   */
  select({ include, exclude = [], nodename }: QueueSelection): QueueDeclaration[] {
    if (include?.length === 0)
      throw new ConfigError("queues is an empty list. Name a queue, or omit it for the app's queues");
    const wanted = include?.map((name) => this.get(name)) ?? this.#configured;
    const selected = new Set(
      wanted.filter(({ name, alias }) => !exclude.includes(name) && (alias === undefined || !exclude.includes(alias))),
    );
    if (this.#config.workerDirect) {
      const direct = workerDirectQueue(nodename);
      this.declare(direct);
      selected.add(direct);
    }
    if (selected.size > 0) return [...selected];
    throw new ConfigError(
      `no queue is left to consume: -X excludes ${exclude.join(', ')} of ${wanted.map(({ name }) => name).join(', ')}`,
    );
  }

  /** Registers a queue. @throws ConfigError if a known queue declares the same exchange with a different type. */
  declare(queue: QueueDeclaration): void {
    if (this.#keys.isReserved(queue.name)) {
      throw new ConfigError(`no queue can be called "${queue.name}": that Redis key is reserved by the broker`);
    }
    for (const { exchange, exchangeType } of queueBindings(queue)) {
      const known = this.#exchangeTypes.get(exchange);
      // An exchange has a single type, so two queues must not declare it with different ones. kombu raises
      // NotEquivalentError in this case (virtual/base.py exchange_declare).
      if (known !== undefined && known !== exchangeType) {
        throw new ConfigError(
          `queue "${queue.name}": its exchange "${exchange}" is ${exchangeType} here, and ${known} for another queue`,
        );
      }
      this.#exchangeTypes.set(exchange, exchangeType);
    }
    this.#byName.set(queue.name, queue);
  }

  #known(name: string): QueueDeclaration | undefined {
    return this.#byName.get(name) ?? this.#configured.find((queue) => queue.alias === name);
  }

  /** Builds the declaration of a queue that is not in `task_queues`. Counterpart: Celery's Queues.new_missing. */
  #missing(name: string): QueueDeclaration {
    const type = this.#config.taskCreateMissingQueueExchangeType || 'direct';
    const exchangeType = readExchangeType(type, 'task_create_missing_queue_exchange_type');
    return { name, exchange: name, exchangeType, routingKey: name };
  }
}

/**
 * Parses `task_queues`, which is either an object keyed by queue name or a list of queues and names. A plain name gets
 * the same declaration as an automatically created queue.
 */
function readTaskQueues(
  setting: unknown,
  defaults: QueueDefaults,
  missing: (name: string) => QueueDeclaration,
): QueueDeclaration[] {
  if (setting === undefined || setting === null) return [];
  if (Array.isArray(setting)) {
    return setting.map((entry: unknown) =>
      typeof entry === 'string' && entry !== '' ? missing(entry) : readQueue(entry, undefined, defaults),
    );
  }
  if (typeof setting !== 'object') {
    throw new ConfigError(`task_queues must be a list of queues or a dict by name, not ${JSON.stringify(setting)}`);
  }
  return Object.entries(setting).map(([name, entry]) => readQueue(entry, name, defaults));
}
