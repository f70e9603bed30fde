/**
 * Logs a recurring error once per cause, logs repeats at debug level, and logs the recovery. An outage therefore
 * produces one log line instead of one per attempt, even if the attempts alternate between several servers.
 */
export interface OutageLogger {
  error(message: string): void;
  debug(message: string): void;
  info(message: string): void;
}

/**
 * Maximum number of distinct causes that are logged as errors, so that a cause with changing details cannot flood the
 * log.
 */
const MAX_REASONS = 10;

export class OutageLog {
  readonly #log: OutageLogger;
  readonly #reasons = new Set<string>();
  #since = 0;

  constructor(log: OutageLogger) {
    this.#log = log;
  }

  get isActive(): boolean {
    return this.#reasons.size > 0;
  }

  /**
   * Logs a failure.
   *
   * @param reason - identifies the cause, for deduplication
   * @param line - the message to log, which may include details that change each time
   */
  failed(reason: string, line: string): void {
    if (!this.isActive) this.#since = performance.now();
    if (this.#reasons.has(reason) || this.#reasons.size === MAX_REASONS) this.#log.debug(line);
    else this.#log.error(line);
    if (this.#reasons.size < MAX_REASONS) this.#reasons.add(reason);
  }

  /**
   * Logs the recovery, if an outage was in progress.
   * @param line - builds the message from the outage's duration in seconds
   */
  recovered(line: (seconds: string) => string): void {
    if (!this.isActive) return;
    this.#reasons.clear();
    this.#log.info(line(((performance.now() - this.#since) / 1000).toFixed(1)));
  }
}
