/**
 * Logs a recurring error once per cause, logs repeats at debug level, and logs the recovery. An outage therefore
 * produces one log line instead of one per attempt, even if the attempts alternate between several servers.
 */
export interface TroubleLog {
  error(message: string): void;
  debug(message: string): void;
  info(message: string): void;
}

/**
 * Maximum number of distinct causes that are logged as errors, so that a cause with changing details cannot flood the
 * log.
 */
const MOST_REASONS = 10;

export class LastingTrouble {
  readonly #log: TroubleLog;
  readonly #reasons = new Set<string>();
  #since = 0;

  constructor(log: TroubleLog) {
    this.#log = log;
  }

  get isOn(): boolean {
    return this.#reasons.size > 0;
  }

  /**
   * Logs a failure.
   *
   * @param reason - identifies the cause, for deduplication
   * @param line - the message to log, which may include details that change each time
   */
  met(reason: string, line: string): void {
    if (!this.isOn) this.#since = performance.now();
    if (this.#reasons.has(reason) || this.#reasons.size === MOST_REASONS) this.#log.debug(line);
    else this.#log.error(line);
    if (this.#reasons.size < MOST_REASONS) this.#reasons.add(reason);
  }

  /**
   * Logs the recovery, if an outage was in progress. @param line - builds the message from the outage's duration in
   * seconds
   */
  over(line: (seconds: string) => string): void {
    if (!this.isOn) return;
    this.#reasons.clear();
    this.#log.info(line(((performance.now() - this.#since) / 1000).toFixed(1)));
  }
}
