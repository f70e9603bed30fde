/**
 * Passes fetched messages to the worker, and keeps this process's list of unacknowledged deliveries in sync with Redis.
 */
import type { Logger } from '../../log.ts';
import { parseEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { Delivery } from '../holding/delivery.ts';
import { InFlight } from '../holding/in-flight.ts';
import type { Unacked } from '../holding/unacked.ts';

export interface IntakeOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  /** Receives every batch; must not throw. */
  readonly deliver: (deliveries: Delivery[]) => void;
  /** Called with the messages that other workers requeued while this worker's lease was expired. */
  readonly onLost: (fields: readonly string[]) => void;
}

export class Intake {
  readonly inFlight = new InFlight();
  /**
   * The current instance's holds. Replaced when the process rejoins, so read it before a Redis call and create the
   * resulting deliveries with that same value.
   */
  unacked: Unacked;
  readonly #options: IntakeOptions;

  constructor(options: IntakeOptions, unacked: Unacked) {
    this.#options = options;
    this.unacked = unacked;
  }

  /** Tracks the deliveries and passes them to the worker. @returns their number */
  deliver(deliveries: Delivery[]): number {
    for (const delivery of deliveries) this.inFlight.add(delivery);
    if (deliveries.length > 0) this.#options.deliver(deliveries);
    return deliveries.length;
  }

  /**
   * Compares this process's deliveries with its holds in Redis. Reports deliveries that Redis no longer lists as lost,
   * and delivers held messages that this process never received. The latter happens when a TAKE reply is lost with the
   * connection. Those messages would otherwise stay in `unacked` until the process exits.
   */
  async reconcile(): Promise<void> {
    const { redis, keys, logger, onLost } = this.#options;
    const { unacked } = this;
    const fields = (await redis.command('ZRANGE', keys.held(unacked.instance), 0, -1)) as string[];
    const { lost, unknown } = this.inFlight.compare(unacked.instance, fields);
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
