/**
 * Remembers whether the journal's exchanges with Redis have found a sign of a pause or cancel, so that a step that follows
 * one at once needs no check of its own.
 */
import { Batch } from './batch.ts';

/** An older check does not count. Its reply was slow, so the worker may have lost its lease, or the handler has blocked. */
const MAX_AGE_MS = 1000;

export class PauseSigns {
  readonly batch = new Batch();
  #isSeen = false;
  #askedAt = 0;
  #batchOfReply: Promise<void> | undefined;

  get isSeen(): boolean {
    return this.#isSeen;
  }

  /** True if no sign was seen, and the handler has waited for nothing else since the last reply. */
  get isRuledOut(): boolean {
    return !this.#isSeen && this.#batchOfReply === this.batch.end && performance.now() - this.#askedAt < MAX_AGE_MS;
  }

  /** @param askedAt - `performance.now()` before the exchange */
  note(isFlagged: boolean, askedAt: number): void {
    this.#isSeen ||= isFlagged;
    this.#askedAt = askedAt;
    this.#batchOfReply = this.batch.end;
  }
}
