/** Throttles a loop's progress reports to one per 100 ms. The latest report is stored when the interval has passed. */
import { setTimeout } from '../../../../util/async/timers.ts';

const INTERVAL_MS = 100;

type Report = () => Promise<void>;

export class ProgressThrottle {
  #storedAt = -Infinity;
  #pending: Report | undefined;
  #timer: NodeJS.Timeout | undefined;
  #storing: Promise<void> | undefined;

  /**
   * Stores a report now if the interval has passed. Otherwise it is stored later, unless a newer report replaces it.
   */
  report(store: Report): Promise<void> | undefined {
    const remainingMs = this.#storedAt + INTERVAL_MS - performance.now();
    if (remainingMs <= 0) return this.reportNow(store);
    this.#pending = store;
    this.#timer ??= setTimeout(() => {
      // Nothing awaits this timer, so a failed write cannot be thrown to the task and is ignored. If the problem
      // persists, a later report that the task does await fails too.
      if (this.#pending !== undefined) this.#storing = this.reportNow(this.#pending).catch(() => undefined);
    }, remainingMs);
    return undefined;
  }

  async reportNow(store: Report): Promise<void> {
    const earlier = this.stop();
    this.#storedAt = performance.now();
    await earlier;
    await store();
  }

  /** Stores the pending report now. */
  flush(): Promise<void> {
    return this.#pending === undefined ? this.stop() : this.reportNow(this.#pending);
  }

  /**
   * Drops the pending report and waits for any write in progress, so that progress never overwrites the task's outcome.
   */
  async stop(): Promise<void> {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#pending = undefined;
    await this.#storing;
  }
}
