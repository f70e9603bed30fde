/** Wakes up a single waiting loop. If the loop is not waiting, the wakeup is remembered for its next wait. */
import { setTimeout } from './timers.ts';

export class Wakeup {
  #isPending = false;
  #wake: (() => void) | undefined;

  notify(): void {
    this.#isPending = true;
    this.#wake?.();
  }

  /**
   * Waits for a wakeup, or until `ms` has passed. Resolves immediately if a wakeup is pending. Returns false on
   * timeout.
   */
  async wait(ms?: number): Promise<boolean> {
    if (!this.#isPending) {
      await new Promise<void>((resolve) => {
        const timer = ms === undefined ? undefined : setTimeout(resolve, ms);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
      this.#wake = undefined;
    }
    const wasNotified = this.#isPending;
    this.#isPending = false;
    return wasNotified;
  }
}
