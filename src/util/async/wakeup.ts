/** Wakes one waiting loop. A nudge given while nobody waits is kept for the next wait. */
import { setTimeout } from './timers.ts';

export class Nudge {
  #given = false;
  #wake: (() => void) | undefined;

  give(): void {
    this.#given = true;
    this.#wake?.();
  }

  /** Settles at the next nudge, at once when one was kept, or after `ms`. @returns whether it was nudged */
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
