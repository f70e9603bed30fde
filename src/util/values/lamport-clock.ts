/**
 * A Lamport clock: anything that happens after a message is received gets a higher timestamp than that message. Each
 * process has one clock for everything it sends. Counterpart: kombu/clocks.py LamportClock, 5.6.
 *
 * Differs from kombu: a received timestamp is ignored if it is not an integer, or is larger than workers could reach in
 * centuries. The clock then advances by one. Adopting such a value could make further increments impossible.
 */

/**
 * Largest timestamp that is adopted from a message. It leaves another 2^52 increments within the safe integer range.
 */
const MAX_TIMESTAMP = 2 ** 52;

export class LamportClock {
  #value: number;

  constructor(value = 0) {
    this.#value = value;
  }

  get value(): number {
    return this.#value;
  }

  /** Advances the clock and returns the timestamp for an outgoing message. */
  forward(): number {
    this.#value += 1;
    return this.#value;
  }

  /** Advances the clock past the timestamp of a received message, and returns the new value. */
  adjust(other: unknown): number {
    if (typeof other === 'number' && other > this.#value && other <= MAX_TIMESTAMP && Number.isInteger(other)) {
      this.#value = other;
    }
    return this.forward();
  }
}
