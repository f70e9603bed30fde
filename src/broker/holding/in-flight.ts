/** This process's deliveries whose hold Redis has not confirmed as ended, by their field in `unacked`. */
import type { Delivery } from './delivery.ts';

export class InHand {
  readonly #deliveries = new Map<string, Delivery>();

  has(field: string): boolean {
    return this.#deliveries.has(field);
  }

  /** Adds a delivery. It supersedes an earlier one with the same field. */
  keep(delivery: Delivery): void {
    this.#deliveries.get(delivery.field)?.supersede();
    this.#deliveries.set(delivery.field, delivery);
  }

  /** Redis has answered the call that ended a hold of `instance`. */
  forget(field: string, instance: string): void {
    const delivery = this.#deliveries.get(field);
    // An unsettled delivery is a newer one with the same field.
    if (delivery?.instance === instance && delivery.isSettled) this.#deliveries.delete(field);
  }

  /**
   * Compares with the fields that Redis lists as held by `instance`.
   *
   * @returns `lost`: holds that other members have restored; `unknown`: holds from a take whose reply was lost
   */
  compare(instance: string, fields: readonly string[]): { lost: string[]; unknown: string[] } {
    const held = new Set(fields);
    const lost = [...this.#deliveries].filter(
      ([field, delivery]) =>
        delivery.instance === instance && !delivery.isSettled && !delivery.isAsking && !held.has(field),
    );
    return {
      lost: lost.map(([field]) => field),
      unknown: fields.filter((field) => this.#deliveries.get(field)?.instance !== instance),
    };
  }
}
