/** Tracks this process's deliveries, keyed by their field in `unacked`, until Redis confirms that they are settled. */
import type { Delivery } from './delivery.ts';

export class InFlight {
  readonly #deliveries = new Map<string, Delivery>();

  has(field: string): boolean {
    return this.#deliveries.has(field);
  }

  /** Adds a delivery. It supersedes an earlier one with the same field. */
  add(delivery: Delivery): void {
    this.#deliveries.get(delivery.field)?.supersede();
    this.#deliveries.set(delivery.field, delivery);
  }

  /** Stops tracking a delivery, after Redis has confirmed that `instance` no longer holds the message. */
  forget(field: string, instance: string): void {
    const delivery = this.#deliveries.get(field);
    // If the tracked delivery is not settled, it is a newer delivery with the same field and must stay.
    if (delivery?.instance === instance && delivery.isSettled) this.#deliveries.delete(field);
  }

  /**
   * Compares the tracked deliveries with the fields that Redis lists as held by `instance`.
   *
   * @returns `lost`: tracked messages that other workers have requeued. `unknown`: messages held in Redis but not
   * tracked here, because the reply to a fetch was lost.
   */
  compare(instance: string, fields: readonly string[]): { lost: string[]; unknown: string[] } {
    const held = new Set(fields);
    const lost = [...this.#deliveries].filter(
      ([field, delivery]) =>
        delivery.instance === instance && !delivery.isSettled && !delivery.isCheckingLimit && !held.has(field),
    );
    return {
      lost: lost.map(([field]) => field),
      unknown: fields.filter((field) => this.#deliveries.get(field)?.instance !== instance),
    };
  }
}
