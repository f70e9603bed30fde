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
import { LastingTrouble } from '../../util/async/outage-log.ts';
import { sleep } from '../../util/async/sleep.ts';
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
const AFTER_FAILURE_MS = 2000;
/**
 * After a search, the lock is kept for this multiple of the search's duration. This limits the load that searches put
 * on Redis.
 */
const REST = 4;
/**
 * With more search strings than this, a search returns every message instead. The empty string, which matches
 * everything, signals that.
 */
const MOST_TEXTS = 16;
const BATCH = 200;

const BEGIN = defineScript({
  file: 'broker/control/lua/begin-revoke-search.lua',
  call: (keys: SearchKeys, texts: readonly string[]) => ({ keys, args: [LOCK_MS, ...texts] }),
  reply: reply.optional(reply.list(reply.text)),
});

export class RevokeSearch {
  readonly #options: RevokeSearchOptions;
  readonly #places: Places;
  readonly #trouble: LastingTrouble;
  /** Search strings that have not been sent to Redis yet. */
  #texts = new Set<string>();
  #isRunning = false;

  constructor(options: RevokeSearchOptions) {
    this.#options = options;
    this.#places = new Places(options.redis, options.settings);
    this.#trouble = new LastingTrouble(options.logger);
  }

  /** Starts a background search for messages that contain any of these task ids or stamp names. */
  lookFor(names: readonly string[]): void {
    for (const name of names) this.#texts.add(this.#texts.size < MOST_TEXTS ? literalPartOf(name) : '');
    if (!this.#isRunning && this.#texts.size > 0) void this.#run();
  }

  async #run(): Promise<void> {
    const { signal, queues } = this.#options;
    this.#isRunning = true;
    for (let isDone = false; !signal.aborted && (!isDone || this.#texts.size > 0);) {
      const [consumed, texts] = [queues(), this.#texts];
      this.#texts = consumed === null ? texts : new Set();
      try {
        isDone = consumed !== null && (await this.#step(consumed, [...texts]));
        this.#trouble.over((seconds) => `Searching Redis for revoked tasks works again, after ${seconds} s`);
        if (!isDone) await sleep(POLL_MS, signal);
      } catch (error) {
        for (const text of texts) this.#texts.add(text);
        this.#report(error);
        await sleep(AFTER_FAILURE_MS, signal);
      }
    }
    this.#isRunning = false;
  }

  /** Submits search strings, and runs the search if the lock is free. Returns true when no search is pending. */
  async #step(queues: readonly string[], asked: readonly string[]): Promise<boolean> {
    const { redis, settings } = this.#options;
    const counts = await this.#places.count(queues);
    const isEmpty = [...counts.values()].every(({ parked, limited }) => parked + limited === 0);
    if (isEmpty && asked.length > 0) return true;
    const group = createHash('sha256').update(JSON.stringify(queues.toSorted())).digest('hex').slice(0, 16);
    const keyOf = (part: string): string => settings.keys.revokeSearch(group, part);
    const keys: SearchKeys = [keyOf('next'), keyOf('current'), keyOf('lock')];
    const texts = await BEGIN.run(redis, keys, asked);
    if (texts === null || texts.length === 0) return texts !== null;
    const [, current, lock] = keys;
    const since = performance.now();
    if (!(await this.#search(queues, texts, lock))) return false;
    const restMs = Math.ceil((performance.now() - since) * REST);
    await redis.pipeline([
      ['DEL', current],
      ['PEXPIRE', lock, restMs],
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
    const handOver = async (): Promise<boolean> => {
      if (this.#options.queues() === null) return false;
      await found(revoked.splice(0));
      return true;
    };
    for await (const message of this.#places.scan({ queues, places: ['parked', 'limited'], containing, onProgress })) {
      if ((message.place === 'parked' || message.place === 'limited') && isRevoked(message)) revoked.push(message);
      if (revoked.length >= BATCH && !(await handOver())) return false;
    }
    return handOver();
  }

  #report(error: unknown): void {
    if (this.#options.signal.aborted) return;
    const reason = error instanceof Error ? error.message : String(error);
    this.#trouble.met(reason, `Cannot search Redis for revoked tasks: ${reason}`);
  }
}
