/**
 * Makes a stored revoke win: a worker knows each revoke that Redis stored before it took a message, by the time that
 * message is delivered. Celery has only the broadcast, which a starting worker misses and a message can overtake.
 *
 * Each command that takes messages is followed, on its connection and without waiting for its reply, by a read of what
 * is new in `revoke-log`. Redis runs the two in order, even if the first one blocks, so they share one round trip.
 * The waits and polls of an idle worker seldom find a message, so they call `catchUp` only when they have.
 */
import { RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { parseStamp } from './revoked-store.ts';
import { LOAD_REVOKED, READ_NEW_REVOKES } from './scripts.ts';

export interface StoredRevokes {
  readonly ids: readonly (readonly [id: string, secondsLeft: number])[];
  readonly stamps: readonly (readonly [name: string, value: unknown])[];
}

type Rows = readonly { readonly member: string; readonly secondsLeft: number }[];

/** Errors that last until an operator acts. The worker then relies on broadcasts, instead of running no task at all. */
const UNREADABLE = /NOPERM|WRONGTYPE/;

export class RevokeFeed {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #outageLog: OutageLog;
  #listener: ((revokes: StoredRevokes) => void) | undefined;
  /** The score in the log up to which the listener has received all revokes. */
  #position = 0;
  #connects = 0;

  constructor(redis: RedisPort, keys: BrokerKeys, logger: Logger) {
    this.#redis = redis;
    this.#keys = keys;
    this.#outageLog = new OutageLog(logger);
    redis.on('ready', () => (this.#connects += 1));
  }

  /** Sets the listener, which may receive a revoke more than once. Without a listener, nothing is read. */
  follow(listener: (revokes: StoredRevokes) => void): void {
    this.#listener = listener;
  }

  /** Reads all revokes that are in force, including those of releases that write no log. */
  async load(): Promise<void> {
    if (this.#listener === undefined) return;
    const [[, last = 0], ids, stamps] = await Promise.all([
      this.#redis.command('ZRANGE', this.#keys.revokeLog, -1, -1, 'WITHSCORES') as Promise<string[]>,
      LOAD_REVOKED.run(this.#redis, this.#keys.revoked),
      LOAD_REVOKED.run(this.#redis, this.#keys.revokedStamps),
    ]);
    this.#emit(ids, stamps);
    this.#position = Number(last);
  }

  /**
   * Runs `take`, and resolves to its result once the listener has all revokes that were stored before it. If this
   * rejects, messages may have been taken, as when a reply is lost.
   *
   * @param take - must send its command synchronously, on `redis`
   */
  async taking<T>(take: () => Promise<T>, redis = this.#redis): Promise<T> {
    if (this.#listener === undefined) return take();
    const [connects, reloads] = [this.#connects, redis.scriptReloads];
    const send = () => [take(), this.catchUp(redis)] as const;
    const [taken, read] = await Promise.allSettled(redis.together?.(send) ?? send());
    if (taken.status === 'rejected') throw taken.reason;
    // A command that had to be sent again may have run after the read.
    if (read.status === 'rejected' || connects !== this.#connects || reloads !== redis.scriptReloads)
      await this.catchUp(redis);
    return taken.value;
  }

  /** Reads the log up to its end. */
  async catchUp(redis = this.#redis): Promise<void> {
    if (this.#listener === undefined) return;
    try {
      for (let hasMore = true; hasMore;) {
        const after = this.#position;
        const page = await READ_NEW_REVOKES.run(redis, this.#keys, after);
        if (page === null) break;
        this.#emit(page.ids, page.stamps);
        // Another connection may have read further in the meantime.
        if (this.#position === after || this.#position < page.position) this.#position = page.position;
        hasMore = this.#position < page.last;
      }
      this.#outageLog.recovered((seconds) => `Stored revokes can be read again, after ${seconds} s`);
    } catch (error) {
      if (!(error instanceof RedisReplyError && UNREADABLE.test(`${error.reply} ${error.message}`))) throw error;
      this.#outageLog.failed(error.reply, `Cannot read stored revokes, so a revoked task may run: ${error.message}`);
    }
  }

  #emit(ids: Rows, stamps: Rows): void {
    this.#listener?.({
      ids: ids.map(({ member, secondsLeft }) => [member, secondsLeft]),
      stamps: stamps.map(({ member }) => parseStamp(member)).filter((stamp) => stamp !== null),
    });
  }
}
