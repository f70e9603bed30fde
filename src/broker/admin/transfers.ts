/**
 * Protects messages while they are moved to another broker. Like a worker, this process keeps them in `unacked` and
 * renews a lease to show that it is alive (ARCHITECTURE.md, "Leases"). If it dies, any celeriac or Python worker
 * requeues them.
 */
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { IdempotentCalls } from '../holding/idempotent-calls.ts';
import { Membership } from '../leases/membership.ts';
import { ACK, REQUEUE } from '../holding/scripts.ts';
import { HOLD_DEFERRED, type Origin } from '../places/scripts.ts';
import { HOLD_QUEUED, type QueuedTransfer, type Transfer } from './scripts.ts';
import type { BrokerSettings } from '../base/settings.ts';
import { LoopBlockLimit } from '../../util/system/loop-block-limit.ts';

export interface TransfersOptions {
  readonly redis: RedisPort;
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  readonly nodename: string;
  readonly leaseSeconds: number;
}

export class Transfers {
  readonly #options: TransfersOptions;
  readonly #membership: Membership;
  readonly #closed = new AbortController();
  readonly #calls: IdempotentCalls;
  readonly #instance: string;

  constructor(options: TransfersOptions) {
    const { redis, logger, settings } = options;
    const { keys, target, connection, visibilityTimeoutSeconds } = settings;
    this.#options = options;
    this.#membership = new Membership({
      ...options,
      keys,
      visibilityTimeoutSeconds,
      loopBlockLimit: new LoopBlockLimit({ defaultSeconds: visibilityTimeoutSeconds }),
      connection: { target, options: connection },
      onRejoined: () => undefined,
      onRenewedLate: () => undefined,
      onRenewal: () => undefined,
      // `ack` finds the same messages, and reports them.
      onLost: () => undefined,
    });
    // Use this process's first id for all Redis calls, even if `#membership` later registers under a new one. That
    // happens when workers have declared this process dead and requeued the messages it was moving. Redis then rejects
    // calls with the old id, which aborts the migration, as intended.
    this.#instance = this.#membership.instance;
    this.#calls = new IdempotentCalls({ redis, keys, logger, instance: this.#instance, closed: this.#closed.signal });
  }

  /**
   * Registers this process in Redis like a worker, but with no queues, so that workers do not count it as a consumer.
   */
  join(): Promise<void> {
    return this.#membership.join([], []);
  }

  /**
   * Moves messages from a list into `unacked`. Pass them in list order. Returns the messages that no worker consumed
   * first.
   */
  async take<T extends QueuedTransfer>(queue: string, list: string, messages: readonly T[]): Promise<T[]> {
    const taken = await this.#calls.run(HOLD_QUEUED, this.#instance, queue, list, messages);
    return taken.map((i) => messages[i] as T);
  }

  /**
   * Takes ownership of messages that wait in Redis for an ETA or a limit. Returns those that no worker consumed first.
   */
  async takeDeferred<T extends Transfer>(origin: Origin, messages: readonly T[]): Promise<T[]> {
    const fields = messages.map(({ field }) => field);
    const taken = await this.#calls.run(HOLD_DEFERRED, origin, this.#instance, fields);
    return taken.map((i) => messages[i] as T);
  }

  /** Acknowledges messages that have arrived at the destination. */
  async ack(transfers: readonly Transfer[]): Promise<void> {
    if (transfers.length === 0) return;
    const fields = transfers.map(({ field }) => field);
    const lost = await this.#calls.run(ACK, this.#instance, fields);
    if (lost.length === 0) return;
    this.#options.logger.warn(
      `${lost.length} message(s) were requeued by other workers during the transfer, and may now be duplicated`,
    );
  }

  /**
   * Requeues messages at the front of their lists. They are not marked as redelivered, because no worker has seen them.
   */
  async requeue(transfers: readonly Transfer[]): Promise<void> {
    if (transfers.length === 0) return;
    const owner = this.#options.settings.keys.held(this.#instance);
    await this.#calls.run(REQUEUE, { owner, to: 'front', messages: transfers.toReversed() });
  }

  async leave(): Promise<void> {
    this.#closed.abort();
    await this.#membership.leave();
  }
}
