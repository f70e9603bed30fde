/**
 * Lets the event loop turn between handlers that compute. A free slot is filled in the same turn, so a hundred short handlers
 * would run as one block: no result could be written meanwhile, and all results would stay in memory.
 */
import type { Clock } from '../../../util/async/clock.ts';

/** Handlers that follow each other so closely are one block. */
const GAP_MS = 1;
const LONGEST_BLOCK_MS = 10;

export class LoopShare {
  readonly #clock: Clock;
  #blockSince = -Infinity;
  #endedAt = -Infinity;
  #waiting: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Undefined: the next handler may begin now. Otherwise settles when the handler may begin. */
  wait(): Promise<true> | undefined {
    if (this.#waiting.length === 0 && !this.#isBlockLong()) return undefined;
    return new Promise((resolve) => {
      if (this.#waiting.push(() => resolve(true)) === 1) setImmediate(() => this.#turn());
    });
  }

  /** The first step of a handler has ended. */
  stepped(): void {
    this.#endedAt = this.#clock.now();
  }

  #isBlockLong(): boolean {
    const now = this.#clock.now();
    if (now - this.#endedAt > GAP_MS) this.#blockSince = now;
    return now - this.#blockSince >= LONGEST_BLOCK_MS;
  }

  #turn(): void {
    this.#blockSince = this.#clock.now();
    this.#next();
  }

  #next(): void {
    this.#waiting.shift()?.();
    if (this.#waiting.length === 0) return;
    // This microtask runs after the first step of the handler that was just released.
    queueMicrotask(() => {
      if (this.#isBlockLong()) setImmediate(() => this.#turn());
      else this.#next();
    });
  }
}
