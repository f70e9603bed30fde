/** The queues that a channel consumes, and the steps of adding or cancelling one while it runs. */
import { ConfigError } from '../errors.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { Sources } from './base/sources.ts';
import type { ChannelOptions } from './channel-options.ts';
import { isBroadcastQueue } from './fetching/fanout-consumer.ts';
import type { Fetcher } from './fetching/fetcher.ts';
import type { Places } from './places/places.ts';
import type { Membership } from './leases/membership.ts';
import type { Bindings } from './routing/bindings.ts';
import type { QueueDeclaration } from './routing/queue.ts';

export interface ConsumedQueuesParts {
  readonly redis: RedisPort;
  readonly bindings: Bindings;
  readonly membership: Membership;
  readonly places: Places;
  /** Undefined until the channel has started. */
  readonly fetcher: () => Fetcher | undefined;
}

export class ConsumedQueues {
  readonly sources: Sources;
  readonly #options: ChannelOptions;
  readonly #parts: ConsumedQueuesParts;
  #declarations: readonly QueueDeclaration[];
  /** Changes run one after the other. */
  #changing: Promise<unknown> = Promise.resolve();

  constructor(options: ChannelOptions, parts: ConsumedQueuesParts) {
    const { keys, prioritySteps, queueOrderStrategy, queues } = options;
    const names = queues.map((queue) => queue.name);
    this.sources = new Sources(keys, prioritySteps, queueOrderStrategy, names);
    this.#options = options;
    this.#parts = parts;
    this.#declarations = queues;
  }

  /** In the order they were declared. */
  get declarations(): readonly QueueDeclaration[] {
    return this.#declarations;
  }

  /** Resolves when the queue is consumed. @throws ConfigError for a broadcast queue */
  add(queue: QueueDeclaration): Promise<void> {
    if (isBroadcastQueue(queue)) {
      throw new ConfigError(`queue "${queue.name}" is a broadcast's: a worker consumes those it was started with`);
    }
    const { bindings, membership, fetcher } = this.#parts;
    return this.#change(async () => {
      if (this.#find(queue.name) !== undefined) return;
      await bindings.declare(queue);
      const names = [...this.sources.consumed, queue.name];
      // The member's record comes first: recovery finds the new inboxes only through it.
      await membership.setQueues(names, this.sources.listsOf(names));
      this.#declarations = [...this.#declarations, queue];
      this.sources.set(names);
      fetcher()?.look();
    });
  }

  /** Messages of the queue that are delivered already still run. @throws ConfigError for a broadcast queue */
  cancel(name: string): Promise<void> {
    const queue = this.#find(name);
    if (queue !== undefined && isBroadcastQueue(queue))
      throw new ConfigError(`queue "${name}" is a broadcast's: it is consumed as long as the worker lives`);
    const { membership, places, fetcher } = this.#parts;
    return this.#change(async () => {
      if (this.#find(name) === undefined) return;
      this.#declarations = this.#declarations.filter((each) => each.name !== name);
      const names = this.sources.consumed.filter((each) => each !== name);
      this.sources.set(names);
      await fetcher()?.drop(this.sources.listsOf([name]));
      await membership.setQueues(names, this.sources.listsOf(names));
      await places.giveBack('parked', name, membership.instance);
      fetcher()?.look();
    });
  }

  /** Takes nothing from these queues, and takes from all others again. Resolves when the inboxes of the former are given back. */
  setPaused(queues: ReadonlySet<string>): Promise<void> {
    const { fetcher } = this.#parts;
    return this.#change(async () => {
      this.sources.pause(queues);
      await fetcher()?.drop(this.sources.listsOf(this.sources.consumed.filter((queue) => queues.has(queue))));
      // Parked messages of a resumed queue may be due.
      fetcher()?.noteParked(0);
      fetcher()?.look();
    });
  }

  /** After the worker has left: hands parked messages back if no other worker would take them, and removes its own queues. */
  async close(instance: string): Promise<void> {
    const { queues, keys, prioritySteps, logger } = this.#options;
    const { redis, bindings, places } = this.#parts;
    for (const queue of this.sources.consumed) {
      const count = await places.giveBack('parked', queue, instance);
      if (count > 0)
        logger.info(`Handed ${count} parked message(s) back to queue "${queue}": no other celeriac worker consumes it`);
    }
    // As kombu does when it closes a channel.
    for (const queue of queues) {
      if (!isBroadcastQueue(queue) || queue.isAutoDelete !== true) continue;
      await bindings.remove(queue);
      await redis.command('DEL', ...prioritySteps.map((step) => keys.list(queue.name, step)));
    }
  }

  #find(name: string): QueueDeclaration | undefined {
    return this.#declarations.find((queue) => queue.name === name);
  }

  #change(step: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(step);
    this.#changing = changed.catch(() => undefined);
    return changed;
  }
}
