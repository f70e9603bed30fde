/** Decides before which items a loop asks for a pause. A round trip for each would take longer than a quick item. */
const INTERVAL_MS = 20;

export class PauseChecks {
  readonly #ask: () => Promise<boolean>;
  #exactChecks: number;
  #checkedAt = -Infinity;
  #areItemsSlow = true;

  constructor(ask: () => Promise<boolean>, exactChecks = 0) {
    this.#ask = ask;
    this.#exactChecks = exactChecks;
  }

  /**
   * After a slow item, the loop always asks. Otherwise, if two slow items end within one interval, the item after the
   * second could start although a pause was requested.
   */
  noteItem(durationMs: number): void {
    this.#areItemsSlow = durationMs >= INTERVAL_MS;
  }

  isPauseAsked(): false | Promise<boolean> {
    const isDue = this.#exactChecks-- > 0 || this.#areItemsSlow || performance.now() - this.#checkedAt >= INTERVAL_MS;
    return isDue && this.#ask().finally(() => (this.#checkedAt = performance.now()));
  }
}
