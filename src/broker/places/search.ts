/**
 * One search through the places. There is no index from a task's id to its message, and Python senders would write none. So
 * Redis reads the messages page by page and returns those that contain a text.
 *
 * The places are searched in the order in which a message passes them, so a message that moves on meanwhile is found later.
 * A message that goes back to its list meanwhile can be missed.
 */
import { parseEntry, type UnackedEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { matchBindings, parseBinding } from '../routing/bindings.ts';
import { countQueues, sizes } from './count.ts';
import { readDeadLetterEntry } from './dead-letter-entry.ts';
import { readMembers } from './members.ts';
import { isDeferred, PLACES, readMessage, type Found, type Message, type Place, type PlaceSettings } from './place.ts';
import {
  LOCATE,
  SEARCH_DEAD_LETTERS,
  SEARCH_LIST,
  SEARCH_TAKEN,
  SEARCH_UNACKED,
  type SearchScript,
} from './scripts.ts';

export interface SearchOptions {
  readonly queues: readonly string[];
  /** Also return messages of other queues, from all places but `queued`. @defaultValue false */
  readonly otherQueues?: boolean;
  /** @defaultValue all */
  readonly places?: readonly Place[];
  /** Return only messages whose text contains one of these. @defaultValue all messages */
  readonly containing?: readonly string[];
  /** The most messages to look at in each list, in `unacked` and among the dead letters. @defaultValue no limit */
  readonly most?: number | undefined;
  /** Called after each page. */
  readonly onProgress?: ((progress: SearchProgress) => void) | undefined;
}

export interface SearchProgress {
  /** `held` stands for all of `unacked`, parked and limited messages included. */
  readonly place: Place;
  /** Null for places that all queues share. */
  readonly queue: string | null;
  /** How many messages were looked at there. */
  readonly looked: number;
}

type Source = Omit<SearchProgress, 'looked'>;

const PAGE = 1000;
/** With more texts than this, Redis would spend longer on comparing than on returning every message. */
const MOST_TEXTS = 16;

export class Search {
  /** Where the search stopped because of `most`. */
  readonly gaveUp: SearchProgress[] = [];
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;
  readonly #options: SearchOptions;
  readonly #places: readonly Place[];
  /** Queues by exchange and routing key. */
  readonly #routes = new Map<string, string>();

  constructor(redis: RedisPort, settings: PlaceSettings, options: SearchOptions) {
    this.#redis = redis;
    this.#settings = settings;
    this.#options = options;
    this.#places = options.places ?? PLACES;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Found, void, undefined> {
    const { queues, otherQueues = false, containing } = this.#options;
    if (containing?.length === 0) return;
    for await (const found of this.#everywhere()) {
      const hasText = containing?.some((text) => found.raw.includes(text)) ?? true;
      if (hasText && this.#places.includes(found.place) && (otherQueues || queues.includes(found.queue))) yield found;
    }
  }

  async *#everywhere(): AsyncGenerator<Found> {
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

  /** Inboxes and aside lists keep a few messages for one round trip, so they are read whole. */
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

  /** A search for deferred messages need not walk through `unacked` if the queues have none. */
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
    // HSCAN may return a field twice.
    const seen = new Set<string>();
    const source = { place: 'held', queue: null } as const;
    const script = this.#places.some(isDeferred) ? SEARCH_UNACKED : SEARCH_TAKEN;
    for await (const hits of this.#pages(script, [keys.unacked, keys.unackedIndex], source)) {
      const entries: (Message & { field: string; queue: string })[] = [];
      for (const { field, text } of hits) {
        const entry = readUnackedEntry(text);
        const message = entry === null || seen.has(field) ? null : readMessage(entry.raw);
        seen.add(field);
        if (entry !== null && message !== null) entries.push({ ...message, field, queue: await this.#queueOf(entry) });
      }
      if (entries.length === 0) continue;
      for (const [i, location] of (await LOCATE.run(this.#redis, keys, entries)).entries()) {
        const entry = entries[i];
        if (entry === undefined || location === null) continue;
        const { place, score, instance } = location;
        if (place === 'parked') yield { ...entry, place, dueAt: score };
        else if (place === 'limited') yield { ...entry, place };
        else yield { ...entry, place: 'held', since: score, instance };
      }
    }
  }

  /** celeriac's entries name their queue. Those of Python workers name the route by which the message was sent. */
  async #queueOf({ exchange, routingKey }: UnackedEntry): Promise<string> {
    if (exchange === '') return routingKey;
    const { keys } = this.#settings;
    const route = JSON.stringify([exchange, routingKey]);
    let queue = this.#routes.get(route);
    if (queue === undefined) {
      const members = (await this.#redis.command('SMEMBERS', keys.binding(exchange))) as string[];
      const bindings = members.flatMap((member) => parseBinding(keys, member) ?? []);
      queue = matchBindings(bindings, undefined, routingKey)[0] ?? routingKey;
      this.#routes.set(route, queue);
    }
    return queue;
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

  /** The hits of a search script, a page at a time. */
  async *#pages<Hit>(
    script: SearchScript<Hit>,
    keys: readonly string[],
    source: Source,
  ): AsyncGenerator<readonly Hit[]> {
    const { containing = [], most = Infinity, onProgress } = this.#options;
    const texts = containing.length > MOST_TEXTS ? [] : containing;
    for (let cursor = '', looked = 0; ;) {
      const page = await script.run(this.#redis, { keys, cursor, most: Math.min(PAGE, most - looked), texts });
      cursor = page.cursor;
      looked += page.looked;
      onProgress?.({ ...source, looked });
      yield page.hits;
      if (cursor === '') return;
      if (looked >= most) {
        this.gaveUp.push({ ...source, looked });
        return;
      }
    }
  }
}

/** An entry of an aside list is `<bytes of the list's key>:<list's key><message>`. */
function splitAsideEntry(entry: string): { list: string; raw: string } {
  const colon = entry.indexOf(':');
  const [size, rest] = [Number(entry.slice(0, colon)), Buffer.from(entry.slice(colon + 1))];
  return { list: rest.subarray(0, size).toString(), raw: rest.subarray(size).toString() };
}

function readUnackedEntry(text: string): UnackedEntry | null {
  try {
    return parseEntry(text);
  } catch {
    return null;
  }
}
