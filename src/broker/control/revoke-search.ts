/**
 * Finds revoked messages in Redis. Messages are not indexed by task id or stamp, so a search reads all of `unacked`. Every
 * worker receives every revoke, so workers with the same queues share the work: each adds its search strings to a set in
 * Redis, and one worker at a time searches for all of them.
 *
 * A search hands over the revoked messages that wait for an ETA or a limit. If a check is due (queued-revokes.ts), the
 * same search also reads the lists. That is rarer, because they can be much longer.
 */
import { createHash } from 'node:crypto';
import { IllegalStateError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { takeTurn } from '../../redis/base/turn.ts';
import { transactionEvenIfFull } from '../../redis/memory/forced-writes.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { sleep } from '../../util/async/sleep.ts';
import { Wakeup } from '../../util/async/wakeup.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { DeferredMessage, Place, PlaceSettings } from '../places/place.ts';
import { literalPartOf, Places } from '../places/places.ts';
import type { Check } from './queued-revokes.ts';

export interface RevokeSearchOptions {
  readonly redis: RedisPort;
  readonly settings: PlaceSettings;
  readonly logger: Logger;
  /** Stops searching when aborted. */
  readonly signal: AbortSignal;
  /** Returns the queues that the worker consumes, including paused ones, or null while it cannot take messages. */
  readonly queues: () => readonly string[] | null;
  readonly nextCheck: (queues: readonly string[]) => Promise<Check | undefined>;
  readonly isRevoked: (message: DeferredMessage) => boolean;
  readonly found: (messages: readonly DeferredMessage[]) => Promise<void>;
}

/** The queues of the workers that share a search, and its keys. */
interface Group extends Readonly<Record<'next' | 'current' | 'lock' | 'turn', string>> {
  readonly queues: readonly string[];
}

/** TTL of the search's lock and the check's turn. The searching worker renews them after each page. */
const LOCK_MS = 10_000;
/** TTL of the search strings. If a worker dies in a search, they outlast its lock, and the next worker repeats it. */
const TERMS_SECONDS = 3600;
/** The pause before each attempt to search. In it, the other workers that have received a revoke add their strings. */
const POLL_MS = 100;
const RETRY_MS = 2000;
/** The pause after each is this multiple of its duration, so they take at most 20% and 1% of Redis' time. */
const COOLDOWN_FACTOR = { search: 4, check: 100 };
const MIN_CHECK_DELAY_MS = 200;
/** Maximum number of search strings. Beyond it, the empty string is used instead, which matches every message. */
const MAX_TERMS = 16;
const CHUNK = 200;
const LISTS: readonly Place[] = ['queued', 'arriving'];
const DEFERRED: readonly Place[] = ['parked', 'limited'];
const UNACKED: readonly Place[] = ['held', ...DEFERRED];

const BEGIN = defineScript({
  file: 'broker/control/lua/begin-revoke-search.lua',
  call: ({ next, current, lock }: Group) => ({ keys: [next, current, lock], args: [LOCK_MS, TERMS_SECONDS] }),
  reply: reply.optional(reply.list(reply.text)),
});

export class RevokeSearch {
  readonly #options: RevokeSearchOptions;
  readonly #places: Places;
  readonly #outageLog: OutageLog;
  readonly #wakeup = new Wakeup();
  /** Search strings that have not been sent to Redis yet. */
  #terms = new Set<string>();
  /** When a check that has found its turn taken is tried again. 0 if no check waits. */
  #checkAtMs = 0;
  #running: Promise<void> | undefined;

  constructor(options: RevokeSearchOptions) {
    this.#options = options;
    this.#places = new Places(options.redis, options.settings);
    this.#outageLog = new OutageLog(options.logger);
  }

  /** Searches in the background for messages with any of these task ids or stamp names, and for all unchecked revokes. */
  searchFor(names: readonly string[]): void {
    for (const name of names) this.#terms.add(this.#terms.size < MAX_TERMS ? literalPartOf(name) : '');
    if (this.#running === undefined) this.#running = this.#run();
    else this.#wakeup.notify();
  }

  async #run(): Promise<void> {
    const { signal, queues } = this.#options;
    signal.addEventListener('abort', () => this.#wakeup.notify());
    while (!signal.aborted) {
      const consumed = queues();
      if (consumed === null) await sleep(POLL_MS, signal);
      else
        await this.#wakeup.wait(
          await this.#advance(this.#groupOf(consumed)).catch((error: unknown) => this.#failed(error)),
        );
    }
  }

  /** Searches if that is needed and the lock is free. Returns the time until the next call, or undefined if all is done. */
  async #advance(group: Group): Promise<number | undefined> {
    const { redis, signal } = this.#options;
    await this.#submit(group);
    await sleep(POLL_MS, signal);
    signal.throwIfAborted();
    // A busy worker may read a stored revoke just before it receives the broadcast.
    await this.#submit(group);
    const terms = await BEGIN.run(redis, group);
    if (terms === null) return 0;
    const check = await this.#takeCheck(group).catch(async (error: unknown) => {
      // A full Redis refuses the turn, but has room for the search.
      if (terms.length > 0) await this.#search(group, terms);
      throw error;
    });
    if (terms.length > 0 || check !== undefined) return this.#search(group, terms, check).then(() => 0);
    if (this.#checkAtMs > 0) return Math.max(0, this.#checkAtMs - performance.now());
    this.#outageLog.recovered((seconds) => `Searching the queues for revoked tasks works again, after ${seconds} s`);
    return undefined;
  }

  async #submit({ queues, next }: Group): Promise<void> {
    const terms = this.#terms;
    if (terms.size === 0) return;
    this.#terms = new Set();
    try {
      const counts = await this.#places.count(queues);
      if (counts.values().some(({ parked, limited }) => parked + limited > 0))
        await transactionEvenIfFull(this.#options.redis, [
          ['SADD', next, ...terms],
          ['EXPIRE', next, TERMS_SECONDS],
        ]);
    } catch (error) {
      this.#terms = this.#terms.union(terms);
      throw error;
    }
  }

  /** Returns a check if revokes are unchecked, and this worker has got the turn for it. */
  async #takeCheck({ queues, turn }: Group): Promise<Check | undefined> {
    const { redis, nextCheck } = this.#options;
    // The unchecked revokes may be many, so they are not read for each search.
    if (performance.now() < this.#checkAtMs) return undefined;
    this.#checkAtMs = 0;
    const check = await nextCheck(queues);
    if (check === undefined || (await takeTurn(redis, turn, LOCK_MS))) return check;
    this.#checkAtMs = performance.now() + delayOf(check, Number(await redis.command('PTTL', turn)));
    return undefined;
  }

  /** After an error, the lock and the turn expire, and any worker repeats the search. */
  async #search(group: Group, terms: readonly string[], check?: Check): Promise<void> {
    const { redis } = this.#options;
    const { queues, current, lock, turn } = group;
    const since = performance.now();
    const [first, second] = check === undefined ? [DEFERRED, []] : await this.#passesOfCheck(queues);
    await this.#scan(group, first, terms, check);
    // A check has its own cooldown, and must not delay the next search by its greater cost.
    const cooldownMs = check ? 0 : Math.ceil((performance.now() - since) * COOLDOWN_FACTOR.search);
    if (terms.length > 0)
      await redis.pipeline([
        ['DEL', current],
        ['PEXPIRE', lock, cooldownMs],
      ]);
    if (check === undefined) return;
    await this.#scan(group, second, [], check);
    await check.save();
    await redis.command('PEXPIRE', turn, delayOf(check, (performance.now() - since) * COOLDOWN_FACTOR.check));
  }

  /**
   * A check must not miss a message that is taken or requeued meanwhile. So of the lists and `unacked`, the shorter is
   * read both before and after the longer. A pass reads the lists first.
   */
  async #passesOfCheck(queues: readonly string[]): Promise<readonly [readonly Place[], readonly Place[]]> {
    const { queued, held, parked, limited } = await this.#places.countAll(queues);
    const all = [...LISTS, ...UNACKED];
    return queued < held + parked + limited ? [all, LISTS] : [UNACKED, all];
  }

  /** @param terms - the strings for which this worker has the lock, if any */
  async #scan(group: Group, places: readonly Place[], terms: readonly string[], check?: Check): Promise<void> {
    const { redis, signal, queues, isRevoked, found } = this.#options;
    const locks = [...(terms.length > 0 ? [group.lock] : []), ...(check ? [group.turn] : [])];
    const onProgress = (): void => {
      signal.throwIfAborted();
      for (const key of locks) redis.command('PEXPIRE', key, LOCK_MS).catch(() => undefined);
    };
    const all = new Set([...terms, ...(check?.terms ?? [])]);
    const containing = all.size > MAX_TERMS ? [''] : [...all];
    const revoked: DeferredMessage[] = [];
    const flush = async (): Promise<void> => {
      if (queues() === null) throw new IllegalStateError('this worker cannot take messages at the moment');
      await found(revoked.splice(0));
    };
    for await (const message of this.#places.scan({ queues: group.queues, places, containing, onProgress })) {
      check?.note(message);
      if ((message.place === 'parked' || message.place === 'limited') && isRevoked(message)) revoked.push(message);
      if (revoked.length >= CHUNK) await flush();
    }
    if (revoked.length > 0) await flush();
  }

  #groupOf(queues: readonly string[]): Group {
    const digest = createHash('sha256').update(JSON.stringify(queues.toSorted())).digest('hex').slice(0, 16);
    const keyOf = (part: string): string => this.#options.settings.keys.revokeSearch(digest, part);
    return { queues, next: keyOf('next'), current: keyOf('current'), lock: keyOf('lock'), turn: keyOf('check') };
  }

  #failed(error: unknown): number {
    const reason = errorMessage(error);
    if (!this.#options.signal.aborted)
      this.#outageLog.failed(reason, `Cannot search the queues for revoked tasks: ${reason}`);
    return RETRY_MS;
  }
}

function delayOf({ maxDelayMs }: Check, wantedMs: number): number {
  return Math.ceil(Math.max(MIN_CHECK_DELAY_MS, Math.min(wantedMs, maxDelayMs)));
}
