/** Who sends the body of a chord that is counted outside of Redis. A lock expires, so a dead owner blocks nobody for long. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { patiently, type Patience } from '../redis/retrying-reads.ts';

const SET_LOCK = defineScript({
  file: 'backend/polled/lua/set-completion-lock.lua',
  call: (key: string, token: string, lockMs: number) => ({ keys: [key], args: [token, Math.ceil(lockMs)] }),
  reply: reply.flag,
});

export interface CompletionLocksOptions {
  readonly patience: Patience;
  /** The broker's `global_keyprefix`. */
  readonly keyPrefix: string;
  readonly lockMs: number;
}

export class CompletionLocks {
  readonly #options: CompletionLocksOptions;

  constructor(options: CompletionLocksOptions) {
    this.#options = options;
  }

  /** Takes the lock or renews it. False if another caller has it. */
  take(groupId: string, token: string): Promise<boolean> {
    return this.#set(groupId, token, this.#options.lockMs);
  }

  async release(groupId: string, token: string): Promise<void> {
    await this.#set(groupId, token, 0);
  }

  #set(groupId: string, token: string, lockMs: number): Promise<boolean> {
    const { patience, keyPrefix } = this.#options;
    const key = `${keyPrefix}celeriac:chord:${groupId}`;
    return patiently(`lock of chord ${groupId} not written`, patience, () =>
      SET_LOCK.run(patience.redis, key, token, lockMs),
    );
  }
}
