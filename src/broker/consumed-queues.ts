/** Tracks the queues that a channel consumes, and adds, cancels or pauses them at runtime. */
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

export interface ConsumedQueuesDeps {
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
  readonly #parts: ConsumedQueuesDeps;
  #declarations: readonly QueueDeclaration[];
  /** Promise chain that serializes changes to the set of queues. */
  #changing: Promise<unknown> = Promise.resolve();

  constructor(options: ChannelOptions, parts: ConsumedQueuesDeps) {
    const { keys, prioritySteps, queueOrderStrategy, queues } = options;
    const names = queues.map((queue) => queue.name);
    this.sources = new Sources(keys, prioritySteps, queueOrderStrategy, names);
    this.#options = options;
    this.#parts = parts;
    this.#declarations = queues;
  }

  /** The consumed queues, in the order in which they were declared. */
  get declarations(): readonly QueueDeclaration[] {
    return this.#declarations;
  }

  /** Starts consuming a queue. @throws ConfigError for a broadcast queue */
  add(queue: QueueDeclaration): Promise<void> {
    if (isBroadcastQueue(queue)) {
      throw new ConfigError(
        `queue "${queue.name}" is a broadcast queue, which can only be added when the worker starts`,
      );
    }
    const { bindings, membership, fetcher } = this.#parts;
    return this.#change(async () => {
      if (this.#find(queue.name) !== undefined) return;
      await bindings.declare(queue);
      const names = [...this.sources.consumed, queue.name];
      // Register the new queue in Redis before popping from it. Popped messages first land in a list private to this
      // worker, one per source list. If the worker crashes, other workers find those lists only through the registered
      // names, so a message in an unregistered one would be lost.
      await membership.setQueues(names, this.sources.listsOf(names));
      this.#declarations = [...this.#declarations, queue];
      this.sources.set(names);
      fetcher()?.wake();
    });
  }

  /**
   * Stops consuming a queue. Messages that were already delivered still run. @throws ConfigError for a broadcast queue
   */
  cancel(name: string): Promise<void> {
    const queue = this.#find(name);
    if (queue !== undefined && isBroadcastQueue(queue))
      throw new ConfigError(`queue "${name}" is a broadcast queue, which cannot be canceled while the worker runs`);
    const { membership, places, fetcher } = this.#parts;
    return this.#change(async () => {
      if (this.#find(name) === undefined) return;
      this.#declarations = this.#declarations.filter((each) => each.name !== name);
      const names = this.sources.consumed.filter((each) => each !== name);
      this.sources.set(names);
      await fetcher()?.drop(this.sources.listsOf([name]));
      await membership.setQueues(names, this.sources.listsOf(names));
      await places.leaveParked(name, membership.instance);
      fetcher()?.wake();
    });
  }

  /**
   * Pauses the given queues and resumes all others. Resolves when messages that were popped from the paused queues, but
   * not delivered yet, have been requeued.
   */
  setPaused(queues: ReadonlySet<string>): Promise<void> {
    const { fetcher } = this.#parts;
    return this.#change(async () => {
      this.sources.pause(queues);
      await fetcher()?.drop(this.sources.listsOf(this.sources.consumed.filter((queue) => queues.has(queue))));
      // Check now for ETA messages of a resumed queue, which may have become due during the pause.
      fetcher()?.wakeAt(0);
      fetcher()?.wake();
    });
  }

  /**
   * Cleans up after the worker has deregistered. For queues that no other celeriac worker consumes, it requeues the
   * messages that wait in Redis for their ETA. It also deletes this worker's own broadcast queues.
   */
  async close(instance: string): Promise<void> {
    const { queues, keys, prioritySteps, logger } = this.#options;
    const { redis, bindings, places } = this.#parts;
    for (const queue of this.sources.consumed) {
      const count = await places.leaveParked(queue, instance);
      if (count === 0) continue;
      // Not a warning: this also happens at each restart of a single worker, and a Python worker may consume the queue.
      logger.info(
        `Handed ${count} parked message(s) back to queue "${queue}": no other celeriac worker consumes it. ` +
          `These scheduled tasks and retries run only if a worker consumes that queue. If none will, start one with -Q ${queue}`,
      );
    }
    // Delete auto-delete broadcast queues, as kombu does when it closes a channel.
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
