/**
 * Stores the progress of the calls that share a task id: for each a checkpoint and a set of fields. A call reads, writes
 * and clears only its own progress, or progress that has no owner, as in Python and in the formats up to 5.
 *
 * The call that started last is *in front*: it has the checkpoint's key and the plain field names, where Python
 * and the job manager read. The other calls are kept in the same hash under a prefix, so they are copied, exported and
 * expired with it. redis/lua/progress.lua has the layout.
 */
import { BackendError } from '../errors.ts';

/** Stands for whichever call is in front. */
export const ANY_CALL = '';
/** Reaches only progress that has no owner. */
export const UNKNOWN_CALL = 'unknown';

export interface ProgressAddress {
  readonly key: string;
  readonly hash: string;
  readonly call: string;
  /** While this key exists without a TTL, a write gives the progress none. */
  readonly keptWith?: string;
  /** Moves the call to the front first. Only the first access of a run does, so that two runs do not trade places at each write. */
  readonly takesFront?: boolean;
  /** The reply to a read or write tells whether one of these keys exists. */
  readonly flags?: readonly string[];
  /** A write does nothing if one of these fields exists. */
  readonly unlessSet?: readonly string[] | undefined;
  /**
   * A field that a write sets to a number. If it has a higher one, nothing is written, and the reply has that field. A store
   * in memory has no late writes, and ignores this.
   */
  readonly version?: readonly [field: string, number: number] | undefined;
}

export type Field = readonly [name: string, text: string];

export type ProgressAction =
  | { readonly kind: 'read'; readonly withFields: boolean }
  /** Reads only these fields. */
  | { readonly kind: 'pick'; readonly names: readonly string[] }
  | {
      readonly kind: 'write';
      readonly checkpoint: string;
      /** If true, an existing checkpoint is kept. */
      readonly keepsCheckpoint: boolean;
      readonly fields: readonly Field[];
      readonly drop: readonly string[];
      /** The minimum TTL. A longer one stays. */
      readonly seconds: number;
      /** If true, nothing is written if one of the flags exists. */
      readonly unlessFlagged?: boolean;
    }
  | { readonly kind: 'extend'; readonly seconds: number }
  | { readonly kind: 'clear' }
  /** Leaves the progress to the next call that writes under this id. */
  | { readonly kind: 'disown' };

/** Only `read` fills in the checkpoint, and only `read`, `pick` and an outdated write the fields. */
export interface StoredProgress {
  readonly checkpoint: string | null;
  readonly fields: Readonly<Record<string, string>>;
  readonly isFlagged?: boolean;
  /** When the store applied the action, in microseconds of its own clock. A store in memory keeps the order, and omits it. */
  readonly appliedAt?: number;
}

export interface ProgressValues {
  /** Applies one action atomically. It is missing if there is no result backend. @internal */
  progress?(address: ProgressAddress, action: ProgressAction): Promise<StoredProgress>;
  /** Resolves to true if an app with another `global_keyprefix` would find the same keys. @internal */
  isShared?(): Promise<boolean>;
}

/** @throws BackendError if there is no result backend. */
export function applyToProgress(
  values: ProgressValues,
  address: ProgressAddress,
  action: ProgressAction,
): Promise<StoredProgress> {
  return values.progress?.(address, action) ?? Promise.reject(noStore());
}

export function noStore(what = 'checkpoints'): BackendError {
  return new BackendError(`${what} are kept in the result backend, and none is configured: set result_backend`);
}
