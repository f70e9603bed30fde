/** Tracks the recent rate of each event type, in events per second. */

/** Length of the sliding window, in seconds. */
const WINDOW = 10;

export class EventRates {
  /** Event counts by Unix second, then by event type. */
  readonly #seconds = new Map<number, Map<string, number>>();
  #startedAt: number | undefined;

  record(type: string, now: number = Date.now() / 1000): void {
    const second = Math.floor(now);
    this.#startedAt ??= now;
    let counts = this.#seconds.get(second);
    if (counts === undefined) {
      counts = new Map();
      this.#seconds.set(second, counts);
      for (const old of this.#seconds.keys()) if (old <= second - WINDOW) this.#seconds.delete(old);
    }
    counts.set(type, (counts.get(type) ?? 0) + 1);
  }

  /** @param type - the event type to count. Omit it to count all events. */
  perSecond(type?: string, now: number = Date.now() / 1000): number {
    const oldest = Math.floor(now) - WINDOW;
    let count = 0;
    for (const [second, counts] of this.#seconds) {
      if (second <= oldest) continue;
      for (const [each, n] of counts) if (type === undefined || each === type) count += n;
    }
    return count / Math.min(WINDOW, Math.max(1, now - (this.#startedAt ?? now)));
  }
}
