/**
 * Lets a loop sleep in `wait` until other code calls `notify`. If the loop is not waiting at that moment, its next
 * `wait` returns immediately. Supports only one waiting caller.
 */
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
