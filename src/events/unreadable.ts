/**
 * Logs events that cannot be decoded. A faulty sender can produce thousands per second, so only the first and then
 * every 1,000th is logged.
 */
import type { Logger } from '../log.ts';
import { errorMessage } from '../util/values/error-message.ts';

const LOG_EVERY = 1000;

export class UnreadableEvents {
  readonly #logger: Logger;
  #count = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  drop(error: unknown): void {
    this.#count += 1;
    if (this.#count % LOG_EVERY !== 1) return;
    const reason = errorMessage(error);
    this.#logger.warn(`An event can't be read and is dropped (${this.#count} so far): ${reason}`);
  }
}
