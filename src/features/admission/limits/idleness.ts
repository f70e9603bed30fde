/** Tracks whether a worker's limits are unused, so that it can skip their maintenance: some providers bill each command. */

/** Counted in the broker's periodic checks, which by default are five seconds apart. */
const IDLE_AFTER_CHECKS = 6;
const CHECKS_PER_MAINTENANCE = 12;

export class Idleness {
  #checks = 0;

  get isIdle(): boolean {
    return this.#checks > IDLE_AFTER_CHECKS;
  }

  /** An idle worker still cleans up now and then, for example a retained permit that no message waits for. */
  get skipsMaintenance(): boolean {
    return this.isIdle && (this.#checks - IDLE_AFTER_CHECKS) % CHECKS_PER_MAINTENANCE !== 0;
  }

  countCheck(): void {
    this.#checks += 1;
  }

  end(): void {
    this.#checks = 0;
  }
}
