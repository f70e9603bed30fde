/**
 * Locks that decide which worker sends a chord's body when the chord is counted outside Redis. The locks expire, so a
 * dead owner does not block the chord for long.
 */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { withRetries, type RetryContext } from '../redis/retrying-reads.ts';

const SET_LOCK = defineScript({
  file: 'backend/polled/lua/set-completion-lock.lua',
  call: (key: string, token: string, lockMs: number) => ({ keys: [key], args: [token, lockMs] }),
  reply: reply.flag,
});

export interface CompletionLocksOptions {
  readonly retryContext: RetryContext;
  /** The broker's `global_keyprefix`. */
  readonly keyPrefix: string;
  readonly lockMs: number;
}

export class CompletionLocks {
  readonly #options: CompletionLocksOptions;

  constructor(options: CompletionLocksOptions) {
    this.#options = options;
  }

  /** Acquires or renews the lock. Returns false if another caller owns it. */
  acquire(groupId: string, token: string): Promise<boolean> {
    return this.#set(groupId, token, this.#options.lockMs);
  }

  async release(groupId: string, token: string): Promise<void> {
    await this.#set(groupId, token, 0);
  }

  #set(groupId: string, token: string, lockMs: number): Promise<boolean> {
    const { retryContext, keyPrefix } = this.#options;
    const key = `${keyPrefix}celeriac:chord:${groupId}`;
    return withRetries(`lock of chord ${groupId} not written`, retryContext, () =>
      SET_LOCK.run(retryContext.redis, key, token, lockMs),
    );
  }
}
