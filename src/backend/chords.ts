/**
 * Backend interface for chords. It counts the finished header tasks ("parts") and decides which worker sends the body.
 *
 * A worker calls `add` when a part has finished, and gets one of these replies:
 *
 *   counted     Other parts are still outstanding.
 *   complete    The caller now has the completion lock. It reads the parts, renews the lock, sends the body and calls
 *               `end`. If the caller dies, the lock expires and the redelivered part completes the chord.
 *   done        The body was already sent, or the chord has failed.
 *
 * `add` waits while another delivery of the last part has the lock.
 */
import type { Config } from '../config/config.ts';
import { SETTINGS } from '../config/table.ts';
import type { ResultTuple } from '../protocol/result-meta.ts';

/** The outcome of one task in a chord's header. */
export interface ChordPart {
  readonly groupId: string;
  /** Index of the task in the header, or null if unknown (as with message protocol 1). */
  readonly groupIndex: number | null;
  readonly taskId: string;
  readonly state: string;
  /** The task's return value, or its serialized exception. */
  readonly result: unknown;
  /**
   * True if the task's message was redelivered, in which case a Python worker may already have counted
   * it.
   * @defaultValue false
   */
  readonly isRedelivered?: boolean;
}

/**
 * Reply of `Chords.add`. `counted`: other header tasks are unfinished. `complete`: this was the last one, so the caller
 * must send the chord's body and then call `end`. `done`: the body was already sent, or the chord has failed.
 */
export type AddPartReply = 'counted' | 'complete' | 'done';

export type ChordEnd = 'sent' | 'failed' | 'released';

/** A header task, without its outcome. */
export type PartPlace = Pick<ChordPart, 'groupId' | 'groupIndex' | 'taskId'>;

/** Makes a chord wait for a failed header task again, unless its next run has ended meanwhile. */
export type Uncount = () => Promise<unknown>;

export interface Chords {
  /**
   * True if the backend cannot count finished header tasks. The client that starts a chord then does not call `begin`,
   * and sends a `celery.chord_unlock` task, which polls the header.
   * @defaultValue false
   */
  readonly needsUnlockTask?: boolean;
  /**
   * Records the chord's header before its first task is sent, so that `read` can return results in the header's
   * structure. If a backend lacks this method, a header with nested groups is saved as a group result instead.
   */
  begin?(groupId: string, header: ResultTuple): Promise<void>;
  /**
   * Sets the number of header tasks. Called before the first task is sent. If a finished chord is run again with the
   * same group id, counting starts over.
   */
  setSize(groupId: string, size: number): Promise<void>;
  /** Increases the header's size by one, for `addToChord`. */
  addToSize(groupId: string): Promise<void>;
  /**
   * Counts a finished header task. `token` identifies the caller, so that a retry after a lost reply gets the same
   * reply. Rejects with EncodeError if the result cannot be serialized, or with BackendError if the stored counters are
   * corrupt.
   */
  add(part: ChordPart, token: string): Promise<AddPartReply>;
  /** Returns the finished header tasks in header order, without duplicates. */
  read(groupId: string): Promise<ChordPart[]>;
  /** Returns the header's size, including tasks added with `addToSize`, or null if no size is stored. */
  size(groupId: string): Promise<number | null>;
  /**
   * Renews the lock that lets the caller send the chord's body. Returns false if the lock expired and another caller
   * has taken it, and will send the body instead.
   */
  hold(groupId: string, token: string): Promise<boolean>;
  end(groupId: string, token: string, how: ChordEnd): Promise<void>;
  /** Call this before a failed header task is sent again. Returns null if it is known that no open chord has its failure. @internal */
  reopen?(part: PartPlace): Promise<Uncount | null>;
  /** Returns the Redis keys that an unfinished chord needs, if they expire. @internal */
  keysOf?(groupId: string): string[];
}

/**
 * Returns the TTL of the lock that a worker takes to send a chord's body. It equals `celeriac_lease_seconds`, the time
 * after which an unresponsive worker counts as dead. A dead worker's lock thus expires by the time its messages are
 * redelivered.
 */
export function completionLockMs(config: Config): number {
  return Math.ceil((config.celeriacLeaseSeconds || SETTINGS.celeriac_lease_seconds.default) * 1000);
}
