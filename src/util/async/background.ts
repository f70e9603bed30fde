import { TransientSet } from '../values/transient.ts';

/**
 * Tracks promises that no caller awaits, so that their rejections are reported and a shutdown can wait for all of them.
 */
export class Background {
  readonly #onError: (what: string, error: unknown) => void;
  readonly #running = new TransientSet<Promise<void>>();

  constructor(onError: (what: string, error: unknown) => void) {
    this.#onError = onError;
  }

  run(what: string, promise: Promise<unknown>): void {
    const watched = promise.then(
      () => {
        this.#running.delete(watched);
      },
      (error: unknown) => {
        this.#running.delete(watched);
        this.#onError(what, error);
      },
    );
    this.#running.add(watched);
  }

  /** Resolves when all tracked promises have settled, including those that are added while waiting. */
  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running);
  }
}
