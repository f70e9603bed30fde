/**
 * Yields to the event loop between CPU-bound handlers. A free slot is refilled in the same loop iteration, so a hundred
 * short handlers would otherwise run back to back. No results could be written during that time, and they would pile up
 * in memory.
 *
 * Tasks with a permit take turns with the others, instead of waiting behind them all. Otherwise the permits of a rate, which Redis
 * grants one interval apart, would collect here, and their tasks would start together.
 */
import type { Clock } from '../../../util/async/clock.ts';

/** Handlers separated by no more than this gap count as one continuous block of the event loop. */
const GAP_MS = 1;
const MAX_BLOCK_MS = 10;

export class LoopYield {
  readonly #clock: Clock;
  #blockSince = -Infinity;
  #endedAt = -Infinity;
  readonly #permitted: (() => void)[] = [];
  readonly #others: (() => void)[] = [];
  #isTurnOfPermitted = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns undefined if the next handler may start now. Otherwise returns a promise that resolves when it may start.
   */
  wait(hasPermit: boolean): Promise<true> | undefined {
    if (this.#isEmpty) {
      if (!this.#isBlockLong()) return undefined;
      setImmediate(() => this.#resume());
    }
    return new Promise((resolve) => void (hasPermit ? this.#permitted : this.#others).push(() => resolve(true)));
  }

  /** Called when a handler reaches its first await or returns. */
  stepped(): void {
    this.#endedAt = this.#clock.now();
  }

  get #isEmpty(): boolean {
    return this.#permitted.length === 0 && this.#others.length === 0;
  }

  #isBlockLong(): boolean {
    const now = this.#clock.now();
    if (now - this.#endedAt > GAP_MS) this.#blockSince = now;
    return now - this.#blockSince >= MAX_BLOCK_MS;
  }

  #resume(): void {
    this.#blockSince = this.#clock.now();
    this.#next();
  }

  #next(): void {
    this.#isTurnOfPermitted = this.#permitted.length > 0 && (!this.#isTurnOfPermitted || this.#others.length === 0);
    (this.#isTurnOfPermitted ? this.#permitted : this.#others).shift()?.();
    if (this.#isEmpty) return;
    // The call above lets one waiting handler start. Decide about the next one in a microtask, which runs after that
    // handler has reached its first await, so that the time for which it blocked the event loop is counted.
    queueMicrotask(() => {
      if (this.#isBlockLong()) setImmediate(() => this.#resume());
      else this.#next();
    });
  }
}
