/**
 * Tracks this process's deliveries, keyed by their field in `unacked`, until Redis confirms their ack, requeue or other
 * removal.
 */
import { TransientMap } from '../../util/values/transient.ts';
import type { Delivery } from './delivery.ts';

export class InFlight {
  readonly #deliveries = new TransientMap<string, Delivery>();
  /** Counts the deliveries that are no longer tracked. */
  ends = 0;

  get isEmpty(): boolean {
    return this.#deliveries.size === 0;
  }

  has(field: string): boolean {
    return this.#deliveries.has(field);
  }

  fieldsOf(instance: string): string[] {
    return [...this.#deliveries].filter((delivery) => delivery.instance === instance).map(({ field }) => field);
  }

  markTakenOver(fields: readonly string[]): void {
    for (const field of fields) {
      const delivery = this.#deliveries.get(field);
      if (delivery !== undefined) delivery.isTakenOver = true;
    }
  }

  /** Adds a delivery. It supersedes an earlier one with the same field. */
  add(delivery: Delivery): void {
    this.#deliveries.get(delivery.field)?.supersede();
    this.#deliveries.set(delivery.field, delivery);
  }

  /**
   * Stops tracking a delivery, after Redis has confirmed that the worker process `instance` no longer owns the message.
   * Returns true if the message stays in Redis.
   */
  forget(field: string, instance: string): boolean {
    const delivery = this.#deliveries.get(field);
    // Delete the tracked delivery only if it has been acknowledged or requeued (`isSettled`). If not, the message was
    // requeued and fetched again before Redis's confirmation arrived. The map then has the new delivery under the same
    // field, and that one must stay tracked.
    if (delivery?.instance !== instance || !delivery.isSettled) return false;
    this.#deliveries.delete(field);
    this.ends += 1;
    return !delivery.isGone;
  }

  /**
   * Compares the tracked deliveries with `fields`, the messages that Redis lists as owned by the worker process
   * `instance`.
   *
   * @returns `lost`: tracked messages that other workers have requeued. `unknown`: messages listed in Redis but not
   * tracked here, because the reply to a fetch was lost.
   */
  compare(instance: string, fields: readonly string[]): { lost: string[]; unknown: string[] } {
    const held = new Set(fields);
    const lost = [...this.#deliveries].filter(
      (delivery) =>
        delivery.instance === instance && !delivery.isSettled && !delivery.isCheckingLimit && !held.has(delivery.field),
    );
    return {
      lost: lost.map(({ field }) => field),
      unknown: fields.filter((field) => this.#deliveries.get(field)?.instance !== instance),
    };
  }
}
