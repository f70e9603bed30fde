/**
 * Whose turn it is to send: the beat that holds the lock. Counterpart: the lock of RedBeatScheduler and its `schedule`.
 *
 *   waiting -lock free-> sending -lock lost-> waiting
 */
import { randomUUID } from 'node:crypto';
import type { Logger } from '../../log.ts';
import { RELEASE_LOCK } from '../../redis/scripting/lock.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { textOf } from '../../redis/base/classify-error.ts';
import type { RedBeatKeys } from './keys.ts';
import { LOOK, type Lock } from './scripts.ts';
import type { EntryTexts } from './store.ts';

/** An entry that is due by its score, or the next one. */
export interface Found {
  readonly key: string;
  /** Its score; Unix milliseconds. */
  readonly dueAt: number;
  /** null: there is nothing but its place in the schedule, and now not even that. */
  readonly texts: EntryTexts | 'no-hash' | null;
}

export type Look =
  /** @see LOOK about `isForgotten` */
  | { readonly isOurs: true; readonly found: readonly Found[]; readonly isForgotten: boolean }
  | { readonly isOurs: false; readonly lockEndsInSeconds: number };

export class Turn {
  readonly #token = randomUUID().replaceAll('-', '');
  readonly #lockMs: number;
  readonly #redis: RedisPort;
  readonly #keys: RedBeatKeys;
  readonly #logger: Logger;
  /** null: not known yet. */
  #isOurs: boolean | null = null;

  constructor(redis: RedisPort, keys: RedBeatKeys, lockSeconds: number, logger: Logger) {
    this.#redis = redis;
    this.#keys = keys;
    this.#logger = logger;
    this.#lockMs = Math.ceil(lockSeconds * 1000);
  }

  /** null: there is none, everybody sends. */
  get lock(): Lock | null {
    const { lock: key } = this.#keys;
    return key === null ? null : { key, token: this.#token, milliseconds: this.#lockMs };
  }

  get isLost(): boolean {
    return this.#isOurs === false;
  }

  /** Takes or renews the lock, and reads what is due and what comes next within `aheadSeconds`. */
  async look(now: number, aheadSeconds: number): Promise<Look> {
    const seconds = Math.floor(now / 1000);
    const { entries, isForgotten, otherLockMs } = await LOOK.run(
      this.#redis,
      this.#keys,
      this.lock,
      seconds,
      Math.ceil(aheadSeconds),
    );
    this.#tell(otherLockMs === null);
    // Redbeat never sets a lock without an expiry, but such a lock is respected too.
    if (otherLockMs !== null)
      return { isOurs: false, lockEndsInSeconds: otherLockMs < 0 ? Infinity : (otherLockMs + 1) / 1000 };
    const found = entries.map(({ key, score, isHash, definition, meta }): Found => ({
      key,
      dueAt: score * 1000,
      texts: isHash ? definition && { definition, meta } : 'no-hash',
    }));
    return { isOurs: true, found, isForgotten };
  }

  lose(): void {
    this.#tell(false);
  }

  /** The next beat need not wait until the lock has run out. */
  async release(): Promise<void> {
    if (this.lock === null || this.#isOurs !== true) return;
    const { key, token } = this.lock;
    // One command, since the connection closes after it.
    await this.#redis.command('EVAL', RELEASE_LOCK.lua, 1, key, token).catch((error: unknown) => {
      this.#logger.warn(`beat: the lock ${key} is not released, it has to run out: ${textOf(error)}`);
    });
  }

  #tell(isOurs: boolean): void {
    if (this.lock === null || this.#isOurs === isOurs) return;
    const { key } = this.lock;
    if (isOurs) this.#logger.info(`beat: holds the lock ${key} and sends`);
    else if (this.#isOurs === null) this.#logger.info(`beat: another one holds the lock ${key}; waiting for it`);
    else this.#logger.warn(`beat: the lock ${key} is lost; waiting for it`);
    this.#isOurs = isOurs;
  }
}
