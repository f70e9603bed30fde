/**
 * Counts the messages that other workers requeued while this worker was still handling them, and logs each loss once.
 */
import type { Logger } from '../../log.ts';

export class LeaseLosses {
  readonly #logger: Logger;
  /** Fields of messages that are already counted as lost, but whose tasks are still running here. */
  readonly #fields = new Set<string>();
  #count = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get count(): number {
    return this.#count;
  }

  /** Records that Redis no longer lists these messages as owned by this worker. */
  record(fields: ReadonlySet<string>): void {
    this.#logger.warn(
      `Lease lost: ${fields.size} message(s) held here were restored by another worker, or Redis lost them`,
    );
    this.#count += fields.size;
    for (const field of fields) this.#fields.add(field);
  }

  /**
   * Called when Redis has replied to an ack, requeue or similar call. `ours` is false if this worker no longer owned
   * the message, which counts as a loss unless `record` has already counted it.
   */
  ended(field: string, ours: boolean): void {
    if (this.#fields.delete(field) || ours) return;
    this.#count += 1;
    this.#logger.warn(
      `Lease lost: message ${field} was restored by another worker, or Redis lost it; this worker leaves it unchanged`,
    );
  }
}
