/**
 * Tells a trouble that is met again and again: aloud once for each reason, quietly each further time, aloud when it is over.
 * So a log shows one line for an outage, not one for each try, also where the tries go to several servers in turn.
 */
export interface TroubleLog {
  error(message: string): void;
  debug(message: string): void;
  info(message: string): void;
}

/** Reasons that name something new each time must not fill the log. */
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

  /** @param reason - what tells one trouble from another; `line` says it, and may name what differs each time. */
  met(reason: string, line: string): void {
    if (!this.isOn) this.#since = performance.now();
    if (this.#reasons.has(reason) || this.#reasons.size === MOST_REASONS) this.#log.debug(line);
    else this.#log.error(line);
    if (this.#reasons.size < MOST_REASONS) this.#reasons.add(reason);
  }

  /** @param line - for a trouble that lasted so many seconds. */
  over(line: (seconds: string) => string): void {
    if (!this.isOn) return;
    this.#reasons.clear();
    this.#log.info(line(((performance.now() - this.#since) / 1000).toFixed(1)));
  }
}
