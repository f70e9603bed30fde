/**
 * Spares a job's first run the read of its journal. The worker has just recorded the job's start, which has found neither
 * a journal nor a pause, and has hashed its call. That reaches only a run in the same thread, so a run in a child reads.
 */
import { PauseSigns } from './pause-signs.ts';

interface BlankStart {
  readonly signs: PauseSigns;
  /** Undefined if a gate has changed the arguments, because a run hashes those in its message. */
  readonly call: string | undefined;
}

const blankStarts = new WeakMap<object, BlankStart>();

/** @param run - the pool's handle for the run */
export function noteBlankStart(run: object, isFlagged: boolean, askedAt: number, call: string | undefined): void {
  const signs = new PauseSigns();
  signs.note(isFlagged, askedAt);
  blankStarts.set(run, { signs, call });
}

/** Returns what the start has found, or undefined if the run may have a journal. */
export function takeBlankStart(run: unknown): BlankStart | undefined {
  const start = blankStarts.get(run as object);
  // The signs will hold a promise whose async context refers to the whole run. If the entry stayed, the run would
  // survive until a full garbage collection.
  blankStarts.delete(run as object);
  return start;
}
