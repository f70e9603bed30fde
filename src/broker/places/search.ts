/**
 * Searches Redis for messages. There is no index from task id to message, because Python senders would not maintain
 * one. Instead, Lua scripts scan the messages page by page and return those that contain a search string.
 *
 * The keys are searched in the order in which a message moves through them (see place-names.ts), so a message that
 * advances during the search is still found. A message that is requeued during the search can be missed.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { countQueues, sizes } from './count.ts';
import { readDeadLetterEntry } from './dead-letter-entry.ts';
import { Locator } from './locator.ts';
import { readMembers } from './members.ts';
import { PLACES } from './place-names.ts';
import { isDeferred, readMessage, type Found, type Place, type PlaceSettings } from './place.ts';
import { SEARCH_DEAD_LETTERS, SEARCH_LIST, SEARCH_TAKEN, SEARCH_UNACKED, type SearchScript } from './scripts.ts';

export interface SearchOptions {
  readonly queues: readonly string[];
  /** If true, also returns messages of other queues, except those still in their queue's list. @defaultValue false */
  readonly otherQueues?: boolean;
  /**
   * The places to search (see place-names.ts).
   * @defaultValue everywhere
   */
  readonly places?: readonly Place[];
  /** Returns only messages that contain one of these strings. @defaultValue all messages */
  readonly containing?: readonly string[];
  /**
   * Maximum number of messages to scan in each list, in `unacked` and in the dead letter stream.
   * @defaultValue no limit
   */
  readonly maxCount?: number | undefined;
  /** Maximum number of messages that one call scans. Redis serves no other client meanwhile. @defaultValue 1000 */
  readonly pageSize?: number;
  /** Called after each page. */
  readonly onProgress?: ((progress: SearchProgress) => void) | undefined;
}

/** How far `app.why()` has searched one part of Redis for a task's message. */
export interface SearchProgress {
  /**
   * The part of Redis being searched. `held` means all of `unacked`, including messages that wait for an ETA or a
   * limit.
   */
  readonly place: Place;
  /**
   * The queue whose lists are being searched, or null for `unacked` and the dead letter stream, which all queues share.
   */
  readonly queue: string | null;
  /** Number of messages scanned in this part of Redis so far. */
  readonly looked: number;
}

type Source = Omit<SearchProgress, 'looked'>;

const PAGE_SIZE = 1000;
/** With more search strings than this, matching them in Redis is slower than returning every message. */
const MAX_TERMS = 16;

export class Search {
  /** The parts of Redis in which the search stopped early, because it had scanned `maxCount` messages. */
  readonly gaveUp: SearchProgress[] = [];
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;
  readonly #options: SearchOptions;
  readonly #places: readonly Place[];

  constructor(redis: RedisPort, settings: PlaceSettings, options: SearchOptions) {
    this.#redis = redis;
    this.#settings = settings;
    this.#options = options;
    this.#places = options.places ?? PLACES;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Found, void, undefined> {
    const { queues, otherQueues = false, containing } = this.#options;
    if (containing?.length === 0) return;
    for await (const found of this.#inAllPlaces()) {
      const hasText = containing?.some((text) => found.raw.includes(text)) ?? true;
      if (hasText && this.#places.includes(found.place) && (otherQueues || queues.includes(found.queue))) yield found;
    }
  }

  async *#inAllPlaces(): AsyncGenerator<Found> {
    if (this.#places.includes('queued')) yield* this.#inLists();
    if (this.#places.includes('arriving')) yield* this.#inInboxes();
    if (await this.#needsUnacked()) yield* this.#inUnacked();
    if (this.#places.includes('dead-letter')) yield* this.#inDeadLetters();
  }

  async *#inLists(): AsyncGenerator<Found> {
    const { keys, prioritySteps } = this.#settings;
    const lists = this.#options.queues.flatMap((queue) =>
      prioritySteps.map((step) => ({ queue, list: keys.list(queue, step) })),
    );
    const lengths = await sizes(
      this.#redis,
      lists.map(({ list }) => ['LLEN', list]),
    );
    const before = new Map<string, number>();
    for (const [i, { queue, list }] of lists.entries()) {
      const [length = 0, ofHigherPriority = 0] = [lengths[i], before.get(queue)];
      if (length === 0) continue;
      before.set(queue, ofHigherPriority + length);
      for await (const hits of this.#pages(SEARCH_LIST, [list], { place: 'queued', queue })) {
        for (const { ahead, raw } of hits) {
          const message = readMessage(raw);
          if (message !== null) yield { ...message, place: 'queued', queue, list, ahead: ofHigherPriority + ahead };
        }
      }
    }
  }

  /**
   * Yields the messages that workers have popped into their private lists (`inbox`, or `aside` in the first formats),
   * but not moved into `unacked` yet. These lists contain only a few messages, briefly, so they are read without
   * paging.
   */
  async *#inInboxes(): AsyncGenerator<Found> {
    const { keys, prioritySteps } = this.#settings;
    for (const { instance, queues, lists } of await readMembers(this.#redis, keys)) {
      const queueOf = (list: string): string =>
        queues.find((queue) => prioritySteps.some((step) => keys.list(queue, step) === list)) ?? list;
      const own = [keys.aside(instance), ...lists.map((list) => keys.inbox(instance, list))];
      const replies = await this.#redis.pipeline(own.map((key) => ['LRANGE', key, 0, -1] as const));
      const [aside = [], ...inboxes] = replies.map((reply) => (Array.isArray(reply) ? (reply as string[]) : []));
      const landed = inboxes.flatMap((inbox, i) => inbox.map((raw) => ({ list: lists[i] as string, raw })));
      for (const { list, raw } of [...landed, ...aside.map(splitAsideEntry)]) {
        const message = readMessage(raw);
        if (message !== null) yield { ...message, place: 'arriving', queue: queueOf(list), instance };
      }
    }
  }

  /**
   * Returns true if `unacked` must be scanned. A search only for messages that wait for an ETA or a limit can skip it
   * if the queues have none.
   */
  async #needsUnacked(): Promise<boolean> {
    const { queues, otherQueues = false } = this.#options;
    if (this.#places.includes('held')) return true;
    const deferred = this.#places.filter(isDeferred);
    if (deferred.length === 0) return false;
    if (otherQueues) return true;
    const counts = await countQueues(this.#redis, this.#settings, queues);
    return [...counts.values()].some((count) => deferred.some((place) => count[place] > 0));
  }

  async *#inUnacked(): AsyncGenerator<Found> {
    const { keys } = this.#settings;
    // The fields that have been processed. The search uses HSCAN, which may return a field twice, and each message must
    // be yielded only once.
    const seen = new Set<string>();
    const locator = new Locator(this.#redis, keys);
    const source = { place: 'held', queue: null } as const;
    const script = this.#places.some(isDeferred) ? SEARCH_UNACKED : SEARCH_TAKEN;
    for await (const hits of this.#pages(script, [keys.unacked, keys.unackedIndex], source)) {
      yield* await locator.locate(hits.filter(({ field }) => !seen.has(field) && seen.add(field)));
    }
  }

  async *#inDeadLetters(): AsyncGenerator<Found> {
    const source = { place: 'dead-letter', queue: null } as const;
    const stream = this.#settings.keys.quarantine;
    for await (const hits of this.#pages(SEARCH_DEAD_LETTERS, [stream], source)) {
      for (const { id, fields } of hits) {
        const { queue, reason, message: raw } = readDeadLetterEntry(fields);
        const message = readMessage(raw.toString());
        if (message !== null) yield { ...message, place: 'dead-letter', queue, reason, deadLetterId: id };
      }
    }
  }

  /** Runs a search script repeatedly, and yields the hits of each page. */
  async *#pages<Hit>(
    script: SearchScript<Hit>,
    keys: readonly string[],
    source: Source,
  ): AsyncGenerator<readonly Hit[]> {
    const { containing = [], maxCount = Infinity, pageSize = PAGE_SIZE, onProgress } = this.#options;
    const texts = containing.length > MAX_TERMS ? [] : containing;
    for (let cursor = '', looked = 0; ;) {
      const page = await script.run(this.#redis, {
        keys,
        cursor,
        maxCount: Math.min(pageSize, maxCount - looked),
        texts,
      });
      cursor = page.cursor;
      looked += page.looked;
      onProgress?.({ ...source, looked });
      yield page.hits;
      if (cursor === '') return;
      if (looked >= maxCount) {
        this.gaveUp.push({ ...source, looked });
        return;
      }
    }
  }
}

/**
 * Parses an item of an `aside` list, where the first formats keep unvalidated messages. Its format is `<byte
 * length of the list key>:<list key><message>`.
 */
function splitAsideEntry(entry: string): { list: string; raw: string } {
  const colon = entry.indexOf(':');
  const [size, rest] = [Number(entry.slice(0, colon)), Buffer.from(entry.slice(colon + 1))];
  return { list: rest.subarray(0, size).toString(), raw: rest.subarray(size).toString() };
}
