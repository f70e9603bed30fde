/**
 * Finds revoked tasks among the messages that wait in Redis for an ETA (parked) or a limit (limited). Messages are not
 * indexed by task id or stamp, so a search reads all of `unacked`. Every worker receives every revoke, so workers with
 * the same queues share the work: each adds its search strings to a set in Redis, and one worker at a time searches for
 * all of them.
 */
import { createHash } from 'node:crypto';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { sleep } from '../../util/async/sleep.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { DeferredMessage, PlaceSettings } from '../places/place.ts';
import { literalPartOf, Places } from '../places/places.ts';

export interface RevokeSearchOptions {
  readonly redis: RedisPort;
  readonly settings: PlaceSettings;
  readonly logger: Logger;
  /** Stops searching when aborted. */
  readonly signal: AbortSignal;
  /** Returns the queues that the worker consumes, or null while it cannot take messages. */
  readonly queues: () => readonly string[] | null;
  readonly isRevoked: (message: DeferredMessage) => boolean;
  readonly found: (messages: readonly DeferredMessage[]) => Promise<void>;
}

type SearchKeys = readonly [next: string, current: string, lock: string];

/** TTL of the search lock. The searching worker renews it after each page. */
const LOCK_MS = 10_000;
const POLL_MS = 100;
const RETRY_MS = 2000;
/**
 * After a search, the lock is kept for this multiple of the search's duration. This limits the load that searches put
 * on Redis.
 */
const COOLDOWN_FACTOR = 4;
/** Maximum number of search strings. Beyond it, the empty string is added instead, which matches every message. */
export const MAX_TERMS = 16;
const CHUNK = 200;

const BEGIN = defineScript({
  file: 'broker/control/lua/begin-revoke-search.lua',
  call: (keys: SearchKeys, terms: readonly string[]) => ({ keys, args: [LOCK_MS, ...terms] }),
  reply: reply.optional(reply.list(reply.text)),
});

/** Returns the name under which workers with the same queues share a search. */
export function queueGroup(queues: readonly string[]): string {
  return createHash('sha256').update(JSON.stringify(queues.toSorted())).digest('hex').slice(0, 16);
}

export class RevokeSearch {
  readonly #options: RevokeSearchOptions;
  readonly #places: Places;
  readonly #outageLog: OutageLog;
  /** Search strings that have not been sent to Redis yet. */
  #terms = new Set<string>();
  #isRunning = false;

  constructor(options: RevokeSearchOptions) {
    this.#options = options;
    this.#places = new Places(options.redis, options.settings);
    this.#outageLog = new OutageLog(options.logger);
  }

  /** Starts a background search for messages that contain any of these task ids or stamp names. */
  searchFor(names: readonly string[]): void {
    for (const name of names) this.#terms.add(this.#terms.size < MAX_TERMS ? literalPartOf(name) : '');
    if (!this.#isRunning && this.#terms.size > 0) void this.#run();
  }

  async #run(): Promise<void> {
    const { signal, queues } = this.#options;
    this.#isRunning = true;
    for (let isDone = false; !signal.aborted && (!isDone || this.#terms.size > 0);) {
      const [consumed, terms] = [queues(), this.#terms];
      this.#terms = consumed === null ? terms : new Set();
      try {
        isDone = consumed !== null && (await this.#advance(consumed, [...terms]));
        if (!isDone) await sleep(POLL_MS, signal);
        else
          this.#outageLog.recovered((seconds) => `Searching Redis for revoked tasks works again, after ${seconds} s`);
      } catch (error) {
        for (const text of terms) this.#terms.add(text);
        this.#report(error);
        await sleep(RETRY_MS, signal);
      }
    }
    this.#isRunning = false;
  }

  /** Submits search strings, and runs the search if the lock is free. Returns true when no search is pending. */
  async #advance(queues: readonly string[], newTerms: readonly string[]): Promise<boolean> {
    const { redis, settings } = this.#options;
    const counts = await this.#places.count(queues);
    const isEmpty = [...counts.values()].every(({ parked, limited }) => parked + limited === 0);
    if (isEmpty && newTerms.length > 0) return true;
    const group = queueGroup(queues);
    const keyOf = (part: string): string => settings.keys.revokeSearch(group, part);
    const keys: SearchKeys = [keyOf('next'), keyOf('current'), keyOf('lock')];
    const terms = await BEGIN.run(redis, keys, newTerms);
    if (terms === null || terms.length === 0) return terms !== null;
    const [, current, lock] = keys;
    const since = performance.now();
    if (!(await this.#search(queues, terms, lock))) return false;
    const cooldownMs = Math.ceil((performance.now() - since) * COOLDOWN_FACTOR);
    await redis.pipeline([
      ['DEL', current],
      ['PEXPIRE', lock, cooldownMs],
    ]);
    return false;
  }

  /**
   * Runs one search. Returns false if the worker stopped consuming before it finished, in which case another worker
   * repeats it.
   */
  async #search(queues: readonly string[], containing: readonly string[], lock: string): Promise<boolean> {
    const { redis, isRevoked, found } = this.#options;
    const onProgress = (): void => void redis.command('PEXPIRE', lock, LOCK_MS).catch(() => undefined);
    const revoked: DeferredMessage[] = [];
    const flush = async (): Promise<boolean> => {
      if (this.#options.queues() === null) return false;
      await found(revoked.splice(0));
      return true;
    };
    for await (const message of this.#places.scan({ queues, places: ['parked', 'limited'], containing, onProgress })) {
      if ((message.place === 'parked' || message.place === 'limited') && isRevoked(message)) revoked.push(message);
      if (revoked.length >= CHUNK && !(await flush())) return false;
    }
    return flush();
  }

  #report(error: unknown): void {
    if (this.#options.signal.aborted) return;
    const reason = errorMessage(error);
    this.#outageLog.failed(reason, `Cannot search Redis for revoked tasks: ${reason}`);
  }
}
