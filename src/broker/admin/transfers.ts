/**
 * Messages on their way to another broker. This process holds them as a worker does (ARCHITECTURE.md, "Leases"), so any
 * celeriac or Python worker puts them back if it dies.
 */
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { AnsweredCalls } from '../holding/idempotent-calls.ts';
import { Membership } from '../leases/membership.ts';
import { ACK, PUT_BACK } from '../holding/scripts.ts';
import { HOLD_DEFERRED, type Origin } from '../places/scripts.ts';
import { HOLD_QUEUED } from './scripts.ts';
import type { BrokerSettings } from '../base/settings.ts';

export interface TransfersOptions {
  readonly redis: RedisPort;
  readonly settings: BrokerSettings;
  readonly logger: Logger;
  readonly nodename: string;
  readonly leaseSeconds: number;
}

/** A message that this process holds, or is about to. */
export interface Transfer {
  /** Its field in `unacked`. */
  readonly field: string;
  /** Full key of the list it goes back to. */
  readonly list: string;
  readonly message: Buffer;
  /** The message as latin1 text that Python can restore. It differs from `message` if that has no headers. */
  readonly raw: string;
}

/** A message that is still in its list. */
export interface QueuedTransfer extends Transfer {
  /** Its position when it was read: 1 is the next to be taken. */
  readonly position: number;
}

export class Transfers {
  readonly #options: TransfersOptions;
  readonly #membership: Membership;
  readonly #closed = new AbortController();
  readonly #calls: AnsweredCalls;
  readonly #instance: string;

  constructor(options: TransfersOptions) {
    const { redis, logger, settings } = options;
    const { keys, target, connection, visibilityTimeoutSeconds } = settings;
    this.#options = options;
    this.#membership = new Membership({
      ...options,
      keys,
      visibilityTimeoutSeconds,
      loopBlockLimitSeconds: visibilityTimeoutSeconds,
      connection: { target, options: connection },
      onRejoined: () => undefined,
      onSure: () => undefined,
      onRenewal: () => undefined,
      onLost: (fields) => this.#warnLost(fields.length),
    });
    // Kept after a lost lease: the earlier holds are gone then, and Redis refuses the next call, which ends the migration.
    this.#instance = this.#membership.instance;
    this.#calls = new AnsweredCalls({ redis, keys, logger, instance: this.#instance, closed: this.#closed.signal });
  }

  /** Joins without a queue, so that other workers do not count this process as a consumer. */
  join(): Promise<void> {
    return this.#membership.join([], []);
  }

  /** Takes messages out of a list, given in the list's order. Returns those that no worker took first. */
  async take<T extends QueuedTransfer>(queue: string, list: string, messages: readonly T[]): Promise<T[]> {
    const taken = await this.#calls.run(HOLD_QUEUED, this.#instance, queue, list, messages);
    return taken.map((i) => messages[i] as T);
  }

  /** Takes parked or limited messages. Returns those that no worker took first. */
  async takeDeferred<T extends Transfer>(origin: Origin, messages: readonly T[]): Promise<T[]> {
    const fields = messages.map(({ field }) => field);
    const taken = await this.#calls.run(HOLD_DEFERRED, origin, this.#instance, fields);
    return taken.map((i) => messages[i] as T);
  }

  /** Acknowledges messages that have arrived at the destination. */
  async done(transfers: readonly Transfer[]): Promise<void> {
    if (transfers.length === 0) return;
    const fields = transfers.map(({ field }) => field);
    const lost = await this.#calls.run(ACK, this.#instance, fields);
    if (lost.length > 0) this.#warnLost(lost.length);
  }

  /** Puts messages back at the front of their lists. They are not marked as redelivered, since no worker has seen them. */
  async putBack(transfers: readonly Transfer[]): Promise<void> {
    if (transfers.length === 0) return;
    const owner = this.#options.settings.keys.held(this.#instance);
    await this.#calls.run(PUT_BACK, { owner, to: 'front', messages: transfers.toReversed() });
  }

  async leave(): Promise<void> {
    this.#closed.abort();
    await this.#membership.leave();
  }

  #warnLost(count: number): void {
    this.#options.logger.warn(
      `${count} message(s) that were under way have been put back into their queues by others: they may be there twice now`,
    );
  }
}
