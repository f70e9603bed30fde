/**
 * Replays the outcomes of steps that run side by side in the order in which they first ended. A `Promise.race` then has
 * the same winner in every run, and a `Promise.all` the same first error.
 */

export class ReplayOrder {
  #waiting: { readonly order: number; readonly resolve: () => void }[] = [];
  #isSorted = true;

  /** Resolves after the code that follows each earlier outcome has run. @param order - undefined if it is not known */
  async turn(order: number | undefined): Promise<void> {
    if (order === undefined) return;
    await new Promise<void>((resolve) => {
      this.#isSorted = false;
      if (this.#waiting.push({ order, resolve }) === 1) this.#schedule();
    });
  }

  /** A tick that a microtask has scheduled runs after all microtasks, but without a turn of a busy event loop. */
  #schedule(): void {
    queueMicrotask(() => process.nextTick(() => this.#next()));
  }

  #next(): void {
    if (!this.#isSorted) this.#waiting.sort((a, b) => b.order - a.order);
    this.#isSorted = true;
    this.#waiting.pop()?.resolve();
    if (this.#waiting.length > 0) this.#schedule();
  }
}
