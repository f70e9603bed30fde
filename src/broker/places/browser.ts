/**
 * Reads the messages that wait, in order and from any position, for operators who page through a queue. Unlike
 * search.ts, it omits the bodies, and each call to Redis reads a bounded number of bytes.
 */
import { InputError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { sizes } from './count.ts';
import { Locator } from './locator.ts';
import {
  deferredKey,
  readMessage,
  type DeferredMessage,
  type HeldMessage,
  type PlaceSettings,
  type Message,
  type QueuedMessage,
} from './place.ts';
import { BROWSE_LIST, BROWSE_SET, BROWSE_WAIT_LIST, type BrowseRequest, type Position, type Size } from './scripts.ts';
import { jsonOrNull } from '../../util/values/json-text.ts';
import { listOf } from '../../util/values/objects.ts';

/** The places in the order in which they are read. The lists come last, so that a long queue hides nothing else. */
export const BROWSED_PLACES = ['held', 'parked', 'limited', 'queued'] as const;
export type BrowsedPlace = (typeof BROWSED_PLACES)[number];

export interface Browsed {
  /** The message, with an empty body. */
  readonly message: HeldMessage | DeferredMessage | QueuedMessage;
  /** The message or `unacked` entry as Redis returned it. */
  readonly text: string;
  /** The position after the message. */
  readonly position: Position;
  /** Continues after the message. */
  readonly cursor: string;
}

/** The outcome of one call to Redis. Messages that cannot be decoded count as scanned, also if they are not returned. */
export interface BrowsedChunk {
  readonly hits: readonly Browsed[];
  readonly scanned: number;
  /** Continues after this chunk. Null after the last one. */
  readonly cursor: string | null;
}

interface WaitList {
  readonly queue: string;
  readonly name: string;
}

export interface BrowseOptions {
  readonly queues: readonly string[];
  /** If true, also returns the messages of other queues that workers have taken. @defaultValue false */
  readonly otherQueues?: boolean;
  readonly places: readonly BrowsedPlace[];
  /** If given, only these wait lists are read, instead of `places`. */
  readonly waitLists?: readonly WaitList[] | undefined;
  /** ASCII strings that a message must all contain outside its body, in any letter case. @defaultValue none */
  readonly containing?: readonly string[];
  /** If true, a queued message that cannot be decoded is returned with an empty envelope. @defaultValue false */
  readonly includesUndecodable?: boolean;
  readonly cursor?: string | undefined;
}

/** A list or sorted set with messages. Sources are read by ascending `order`. */
interface Source {
  readonly place: BrowsedPlace;
  readonly queue: string;
  readonly key: string;
  readonly order: Order;
  readonly size: number;
  /** For a list, the number of messages in the queue's lists of higher priority. */
  readonly before: number;
  readonly isWaitList?: boolean;
}

type Order = readonly [place: number, queue: string, priority: number];

const START: Position = { offset: 0, anchor: '' };
/** Maximum messages per call. Each entry of `unacked` costs several commands, so fewer of those are read. */
const LIST_CHUNK = 500;
const SET_CHUNK = 100;
/** A sample consists of this many runs of consecutive messages, evenly spaced. */
const SAMPLE_RUNS = 100;
const RUN_LENGTH = 5;

export class Browser {
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;
  readonly #locator: Locator;

  constructor(redis: RedisPort, settings: PlaceSettings) {
    this.#redis = redis;
    this.#settings = settings;
    this.#locator = new Locator(redis, settings.keys);
  }

  /** Yields the messages chunk by chunk. @throws InputError if the cursor is invalid. */
  async *read(options: BrowseOptions): AsyncGenerator<BrowsedChunk> {
    const { queues, otherQueues = false, places, waitLists, containing = [], includesUndecodable, cursor } = options;
    const start = cursor === undefined ? null : parseCursor(cursor);
    const sources = (await (waitLists ? this.#waitLists(waitLists) : this.#sources(queues, places))).filter(
      ({ order }) => start === null || compare(order, start.order) >= 0,
    );
    const lowered = containing.map((text) => text.toLowerCase());
    for (const [i, source] of sources.entries()) {
      const next = sources[i + 1];
      const maxCount = source.place === 'queued' ? LIST_CHUNK : SET_CHUNK;
      let from: Position | null = start !== null && compare(source.order, start.order) === 0 ? start.position : START;
      while (from !== null) {
        const request: BrowseRequest = { from, maxCount, containing: lowered };
        const { hits, scanned, end } = await this.#page(source, request, includesUndecodable);
        from = end;
        yield {
          hits: hits.filter(({ message }) => otherQueues || queues.includes(message.queue)),
          scanned,
          cursor: from === null ? (next ? cursorOf(next, START) : null) : cursorOf(source, from),
        };
      }
    }
  }

  /**
   * Returns the task names of evenly spaced messages among those of a queue that are queued or wait for a limit, or of
   * all of them if there are few. The name is null for a message that has none in its headers.
   */
  async sample(queue: string): Promise<{ total: number; names: (string | null)[] }> {
    const sources = await this.#sources([queue], ['limited', 'queued']);
    const total = sources.reduce((sum, { size }) => sum + size, 0);
    const stride = Math.max(RUN_LENGTH, total / SAMPLE_RUNS);
    const names: (string | null)[] = [];
    let passed = 0;
    for (const source of sources) {
      for (let run = Math.floor(passed / stride); run * stride < passed + source.size; run += 1) {
        const first = Math.floor(run * stride) - passed;
        const end = Math.min(first + RUN_LENGTH, source.size);
        // A call returns fewer messages if they are large. Complete the run, or small messages would be overrepresented.
        for (let offset = Math.max(first, 0); offset < end;) {
          const request = { from: { offset, anchor: '' }, maxCount: end - offset, containing: [] };
          const { hits, scanned } = await this.#page(source, request);
          names.push(...Array.from({ length: scanned }, (_, i) => hits[i]?.message.taskName ?? null));
          offset = scanned === 0 ? end : offset + scanned;
        }
      }
      passed += source.size;
    }
    return { total, names };
  }

  /** Returns the sources that are not empty, in order. */
  async #sources(queues: readonly string[], places: readonly BrowsedPlace[]): Promise<Source[]> {
    const { keys, prioritySteps } = this.#settings;
    const all = BROWSED_PLACES.flatMap((place, rank) => {
      if (!places.includes(place)) return [];
      const keysOf = (queue: string): string[] => {
        if (place === 'queued') return prioritySteps.map((step) => keys.list(queue, step));
        return [place === 'held' ? keys.unackedIndex : deferredKey(keys, place, queue)];
      };
      return (place === 'held' ? [''] : queues.toSorted()).flatMap((queue) =>
        keysOf(queue).map((key, priority) => ({ place, queue, key, order: [rank, queue, priority] as const })),
      );
    });
    const counts = await sizes(
      this.#redis,
      all.map(({ place, key }): Size => [place === 'queued' ? 'LLEN' : 'ZCARD', key]),
    );
    return all.flatMap((source, i) => {
      const before = counts.slice(i - source.order[2], i).reduce((sum, count) => sum + count, 0);
      return counts[i] ? [{ ...source, size: counts[i], before }] : [];
    });
  }

  async #waitLists(lists: readonly WaitList[]): Promise<Source[]> {
    const [place, { keys }] = ['limited' as const, this.#settings];
    const all = lists.map(({ queue, name }) => {
      const order = [BROWSED_PLACES.indexOf(place), `${queue} ${name}`, 0] as const;
      return { place, queue, key: keys.waitList(queue, name), order, before: 0, isWaitList: true };
    });
    const counts = await sizes(
      this.#redis,
      all.map(({ key }): Size => ['LLEN', key]),
    );
    return all
      .flatMap((source, i) => (counts[i] ? [{ ...source, size: counts[i] }] : []))
      .sort((a, b) => compare(a.order, b.order));
  }

  async #page(
    source: Source,
    request: BrowseRequest,
    includesUndecodable = false,
  ): Promise<{ hits: Browsed[]; scanned: number; end: Position | null }> {
    const { place, queue, key, before, isWaitList } = source;
    const { isAtEnd, scanned, hits, ...end } = await (place === 'queued'
      ? BROWSE_LIST.run(this.#redis, key, request)
      : (isWaitList ? BROWSE_WAIT_LIST : BROWSE_SET).run(this.#redis, this.#settings.keys, key, request));
    const fieldOf = (anchor: string): string => anchor.slice(anchor.indexOf(' ') + 1);
    const entries = place === 'queued' ? [] : hits.map(({ anchor, text }) => ({ field: fieldOf(anchor), text }));
    const located = new Map((await this.#locator.locate(entries)).map((message) => [message.field, message]));
    const browsed = hits.flatMap(({ text, ...position }): Browsed[] => {
      const queued =
        place === 'queued' ? (readMessage(text) ?? (includesUndecodable ? undecodable(text) : null)) : null;
      const message = queued
        ? ({ ...queued, place: 'queued', queue, list: key, ahead: before + position.offset - 1 } as const)
        : located.get(fieldOf(position.anchor));
      return message?.place === place ? [{ message, text, position, cursor: cursorOf(source, position) }] : [];
    });
    return { hits: browsed, scanned, end: isAtEnd ? null : end };
  }
}

function undecodable(raw: string): Message {
  const envelope = { body: '', contentType: null, contentEncoding: null, headers: {}, properties: {} };
  return { raw, envelope, taskId: null, taskName: null };
}

function compare([place, queue, priority]: Order, other: Order): number {
  return place - other[0] || Number(queue > other[1]) - Number(queue < other[1]) || priority - other[2];
}

function cursorOf({ order }: Source, { offset, anchor }: Position): string {
  return Buffer.from(JSON.stringify([...order, offset, anchor])).toString('base64url');
}

function parseCursor(cursor: string): { order: Order; position: Position } {
  const isCount = (value: unknown): value is number => Number.isInteger(value) && Number(value) >>> 0 === value;
  const fields = listOf(jsonOrNull(Buffer.from(cursor, 'base64url').toString()));
  const [place, queue, priority, offset, anchor] = fields;
  const hasTexts = typeof queue === 'string' && typeof anchor === 'string';
  if (hasTexts && isCount(place) && isCount(priority) && isCount(offset))
    return { order: [place, queue, priority], position: { offset, anchor } };
  const message = 'must be the cursor that an earlier page returned';
  throw new InputError(`the cursor is invalid: it ${message}`, [{ path: 'cursor', message }]);
}
