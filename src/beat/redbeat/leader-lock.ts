/**
 * Leader election among beats: only the beat that owns the Redis lock sends tasks. Counterpart: the lock of
 * RedBeatScheduler and its `schedule` property.
 *
 *   waiting -lock acquired-> sending -lock lost-> waiting
 */
import { randomUUID } from 'node:crypto';
import type { Logger } from '../../log.ts';
import { RELEASE_LOCK } from '../../redis/scripting/lock.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { EntryKind, RedBeatKeys } from './keys.ts';
import { READ_DUE, type Lock } from './scripts.ts';
import type { RawEntry } from './store.ts';

/** A periodic task that `poll` read from redbeat's sorted set. It is either due, or the next one to become due. */
export interface PolledEntry {
  readonly key: string;
  /** The due time in Unix milliseconds, from the entry's score in redbeat's sorted set. */
  readonly dueAt: number;
  /**
   * The stored JSON of the entry. `'no-hash'` if its key has the wrong Redis type. Null if the key has no definition,
   * in which case it has now been removed from the schedule too.
   */
  readonly texts: RawEntry | 'no-hash' | null;
}

export type PollResult = {
  /** Task ids and their pending runs, alternating. */
  readonly pending: readonly string[];
  /** The token of the other beat that owns the lock, if there is one. */
  readonly otherToken: string | null;
} &
  /**
   * This beat owns the lock. `isScheduleLost` is true if Redis seems to have lost its data, so that the entries of
   * `beat_schedule` must be stored again.
   */
  (
    | { readonly isLeader: true; readonly found: readonly PolledEntry[]; readonly isScheduleLost: boolean }
    | { readonly isLeader: false; readonly lockEndsInSeconds: number }
  );

/** The lock for one kind of entries. */
export class LeaderLock {
  readonly kind: EntryKind;
  readonly token = randomUUID().replaceAll('-', '');
  readonly #lockMs: number;
  readonly #redis: RedisPort;
  readonly #keys: RedBeatKeys;
  readonly #logger: Logger;
  /** True if this beat owns the lock. Null until the first poll. */
  #isLeader: boolean | null = null;
  #hasSeenExtended = false;

  constructor(redis: RedisPort, keys: RedBeatKeys, kind: EntryKind, lockSeconds: number, logger: Logger) {
    this.kind = kind;
    this.#redis = redis;
    this.#keys = keys;
    this.#logger = logger;
    this.#lockMs = Math.ceil(lockSeconds * 1000);
  }

  /** The lock's key, token and timeout. Null if locking is disabled, in which case every beat sends. */
  get lock(): Lock | null {
    const key = this.#keys.lock(this.kind);
    return key === null ? null : { key, token: this.token, milliseconds: this.#lockMs };
  }

  /** True once a poll has found that extended entries exist. */
  get hasSeenExtended(): boolean {
    return this.#hasSeenExtended;
  }

  get isLost(): boolean {
    return this.#isLeader === false;
  }

  /**
   * Acquires or renews the lock, then reads the due entries and the next entry that becomes due within `aheadSeconds`.
   */
  async poll(now: number, aheadSeconds: number): Promise<PollResult> {
    const seconds = Math.floor(now / 1000);
    const { entries, isScheduleLost, hasExtended, otherLockMs, ...shared } = await READ_DUE.run(
      this.#redis,
      this.#keys,
      this.kind,
      this.lock,
      seconds,
      Math.ceil(aheadSeconds),
    );
    this.#hasSeenExtended ||= hasExtended;
    this.#setLeader(otherLockMs === null);
    // Another beat owns the lock, and `otherLockMs` is its PTTL. A negative PTTL means no expiry. Redbeat always sets
    // one, but if the key lacks it, keep waiting instead of taking over the lock.
    if (otherLockMs !== null)
      return { ...shared, isLeader: false, lockEndsInSeconds: otherLockMs < 0 ? Infinity : (otherLockMs + 1) / 1000 };
    const found = entries.map(({ key, score, isHash, definition, meta, change }): PolledEntry => ({
      key,
      dueAt: score * 1000,
      texts: isHash ? definition && { kind: this.kind, definition, meta, change } : 'no-hash',
    }));
    return { ...shared, isLeader: true, found, isScheduleLost };
  }

  markLost(): void {
    this.#setLeader(false);
  }

  /** Releases the lock, so that the next beat does not have to wait for it to expire. */
  async release(): Promise<void> {
    if (this.lock === null || this.#isLeader !== true) return;
    const { key, token } = this.lock;
    // Send the script's source with EVAL. EVALSHA needs a second command if Redis has not cached the script, and the
    // caller closes the connection before that one could be sent.
    await this.#redis.command('EVAL', RELEASE_LOCK.lua, 1, key, token).catch((error: unknown) => {
      this.#logger.warn(
        `beat: the lock ${key} could not be released and will expire by itself: ${errorMessage(error)}`,
      );
    });
  }

  #setLeader(isLeader: boolean): void {
    if (this.lock === null || this.#isLeader === isLeader) return;
    const { key } = this.lock;
    if (isLeader) this.#logger.info(`beat: holds the lock ${key} and sends`);
    else if (this.#isLeader === null) this.#logger.info(`beat: another beat holds the lock ${key}; waiting for it`);
    else this.#logger.warn(`beat: the lock ${key} is lost; waiting for it`);
    this.#isLeader = isLeader;
  }
}
