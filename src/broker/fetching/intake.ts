/** Turns the entries that scripts have held into deliveries, and keeps this process's view of its holds in step with Redis. */
import type { Logger } from '../../log.ts';
import { parseEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { Delivery } from '../holding/delivery.ts';
import { InHand } from '../holding/in-flight.ts';
import type { Unacked } from '../holding/unacked.ts';

export interface IntakeOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  /** Receives every batch; must not throw. */
  readonly deliver: (deliveries: Delivery[]) => void;
  /** Other members put these messages back while the lease had run out. */
  readonly onLost: (fields: readonly string[]) => void;
}

export class Intake {
  readonly inHand = new InHand();
  /** Replaced when the process joins anew. Read it before a call to Redis, and make the deliveries with that value. */
  unacked: Unacked;
  readonly #options: IntakeOptions;

  constructor(options: IntakeOptions, unacked: Unacked) {
    this.#options = options;
    this.unacked = unacked;
  }

  /** Hands deliveries to the worker. @returns how many there were */
  deliver(deliveries: Delivery[]): number {
    for (const delivery of deliveries) this.inHand.keep(delivery);
    if (deliveries.length > 0) this.#options.deliver(deliveries);
    return deliveries.length;
  }

  /**
   * Reports the holds that Redis no longer has, and delivers those that this process does not know. The reply of a take may
   * have been lost with the connection, and its messages would otherwise stay held for as long as the process lives.
   */
  async reconcile(): Promise<void> {
    const { redis, keys, logger, onLost } = this.#options;
    const { unacked } = this;
    const fields = (await redis.command('ZRANGE', keys.held(unacked.instance), 0, -1)) as string[];
    const { lost, unknown } = this.inHand.compare(unacked.instance, fields);
    if (lost.length > 0) onLost(lost);
    if (unknown.length === 0) return;
    const entries = (await redis.command('HMGET', keys.unacked, ...unknown)) as (string | null)[];
    const deliveries = unknown.flatMap((field, i) => {
      const entry = entries[i];
      if (entry === null || entry === undefined) return [];
      const { raw, routingKey } = parseEntry(entry);
      return [new Delivery(unacked, field, routingKey, raw)];
    });
    logger.info(`Adopted ${deliveries.length} message(s) taken just before the connection was lost`);
    this.deliver(deliveries);
  }
}
