/** Wakes up a single waiting loop. If the loop is not waiting, the wakeup is remembered for its next wait. */
import { setTimeout } from './timers.ts';

export class Nudge {
  #given = false;
  #wake: (() => void) | undefined;

  give(): void {
    this.#given = true;
    this.#wake?.();
  }

  /**
   * Waits for a wakeup, or until `ms` has passed. Resolves immediately if a wakeup is pending. Returns false on
   * timeout.
   */
  async wait(ms?: number): Promise<boolean> {
    if (!this.#given) {
      await new Promise<void>((resolve) => {
        const timer = ms === undefined ? undefined : setTimeout(resolve, ms);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
      this.#wake = undefined;
    }
    const wasGiven = this.#given;
    this.#given = false;
    return wasGiven;
  }
}
