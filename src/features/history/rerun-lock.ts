/**
 * The rerun lock of a task id. Its owner is the only process that changes the stored results of the task and its chain:
 *
 * - A worker has it while it settles the task's failure. A caller sees FAILURE before the worker has failed the rest of
 *   the chain and kept the message, so a rerun must wait for that.
 * - A client has it from reading the failure until the rerun is sent.
 *
 * The lock expires, so a process that dies delays a rerun but never prevents it.
 */
import { randomUUID } from 'node:crypto';
import type { RedisPort } from '../../redis/base/port.ts';
import { RELEASE_LOCK } from '../../redis/scripting/lock.ts';
import { pause } from '../../util/async/sleep.ts';
import type { HistoryKeys } from './keys.ts';
import { BEGIN_RERUN, SEND_RERUN, type RerunMessage, type RerunReply } from './scripts.ts';

const LOCK_SECONDS = 10;
/** A lock is normally free after a few milliseconds, so the delay between attempts starts small and doubles. */
const POLL_MS = { first: 2, max: 200 };
/** Long enough for a lock that is renewed once to expire. */
const MAX_WAIT_MS = 2.5 * LOCK_SECONDS * 1000;

export class RerunLock {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #taskId: string;
  readonly #token = randomUUID();

  constructor(redis: RedisPort, keys: HistoryKeys, taskId: string) {
    this.#redis = redis;
    this.#keys = keys;
    this.#taskId = taskId;
  }

  /** Takes the lock for a worker, even from another owner: the task has run, so any earlier rerun is over. */
  async seize(): Promise<void> {
    await this.#redis.command('SET', this.#keys.rerunLock(this.#taskId), this.#token, 'EX', LOCK_SECONDS);
  }

  /**
   * Waits for the lock. The result is 'sent' if an owner has sent the task in the meantime, so that concurrent requests
   * for a rerun cause only one.
   */
  async acquire(): Promise<'acquired' | 'sent' | 'busy'> {
    const key = this.#keys.rerunLock(this.#taskId);
    const deadline = performance.now() + MAX_WAIT_MS;
    let previous: string | null = null;
    for (let delayMs = POLL_MS.first; performance.now() < deadline; delayMs = Math.min(2 * delayMs, POLL_MS.max)) {
      const [, owner] = (await this.#redis.transaction([
        ['SET', key, this.#token, 'NX', 'EX', LOCK_SECONDS],
        ['GET', key],
      ])) as [unknown, string];
      if (previous !== null && (await this.#redis.command('EXISTS', this.#keys.rerunReceipt(previous))) === 1)
        return 'sent';
      if (owner === this.#token) return 'acquired';
      previous = owner;
      await pause(delayMs);
    }
    return 'busy';
  }

  /**
   * Renews the lock. Returns false if it has expired, in which case what the client has read may be outdated.
   *
   * @param unsentSeconds - if not 0, the rerun is marked as unsent for this long, or until `send`.
   */
  begin(unsentSeconds: number): Promise<boolean> {
    return BEGIN_RERUN.run(this.#redis, this.#keys, this.#taskId, this.#token, LOCK_SECONDS, Math.ceil(unsentSeconds));
  }

  /** Atomically pushes the message, deletes its source and releases the lock. */
  send(rerun: RerunMessage): Promise<RerunReply> {
    return SEND_RERUN.run(this.#redis, this.#keys, this.#taskId, this.#token, rerun);
  }

  /** Never rejects, because the lock also expires. */
  async release(): Promise<void> {
    await RELEASE_LOCK.run(this.#redis, this.#keys.rerunLock(this.#taskId), this.#token).catch(() => undefined);
  }
}
