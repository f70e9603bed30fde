/** Stores the progress of a loop at most every 100 ms. The latest report is stored when that time is over. */
import { setTimeout } from '../../util/async/timers.ts';

const INTERVAL_MS = 100;

type Report = () => Promise<void>;

export class ProgressPace {
  #storedAt = -Infinity;
  #pending: Report | undefined;
  #timer: NodeJS.Timeout | undefined;
  #storing: Promise<void> | undefined;

  /** Stores a report now, or later unless a newer one replaces it. */
  async report(store: Report): Promise<void> {
    const restMs = this.#storedAt + INTERVAL_MS - performance.now();
    if (restMs <= 0) return this.reportNow(store);
    this.#pending = store;
    this.#timer ??= setTimeout(() => {
      // A failure is left to the loop's next report, which meets the same trouble and can throw.
      if (this.#pending !== undefined) this.#storing = this.reportNow(this.#pending).catch(() => undefined);
    }, restMs);
  }

  async reportNow(store: Report): Promise<void> {
    const earlier = this.stop();
    this.#storedAt = performance.now();
    await earlier;
    await store();
  }

  /** Drops the pending report, and waits for one that is being stored: no progress may follow the task's outcome. */
  async stop(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#pending = undefined;
    await this.#storing;
  }
}
