/**
 * Counts, finds, gives back and removes messages in every place (place.ts). Code that asks where messages are asks here.
 *
 * A held or arriving message belongs to its instance and can only be counted and found. Recovery gives it back when the
 * instance is dead (leases/recovery.ts, abandoned.ts).
 */
import { randomUUID } from 'node:crypto';
import type { RedisPort } from '../../redis/base/port.ts';
import { envelopeIn } from '../../protocol/redelivery.ts';
import { repeatable } from '../base/once.ts';
import { linedUp } from '../holding/wait-list-reader.ts';
import { OTHER_CONSUMERS } from '../holding/scripts.ts';
import { countAll, countQueues, type QueueCounts } from './count.ts';
import { giveBackDeferred } from './requeue-deferred.ts';
import { readMembers, type Member } from './members.ts';
import {
  readMessage,
  type DeferredMessage,
  type DeferredPlace,
  type Found,
  type Message,
  type Place,
  type PlaceSettings,
} from './place.ts';
import {
  DETACH_LIST,
  HOLD_DEFERRED,
  QUEUES_OF_DEAD_LETTERS,
  REMOVE_DEFERRED,
  SEARCH_LIST,
  type Origin,
} from './scripts.ts';
import { Search, type SearchOptions, type SearchProgress } from './search.ts';

export interface Findings {
  readonly found: readonly Found[];
  /** Where the search stopped before the end. More messages may be there. */
  readonly gaveUp: readonly SearchProgress[];
}

/** Deferred messages of one place and one queue, few enough for one script. */
interface Batch<T> extends Origin {
  readonly messages: T[];
}

/** `onPurged` is called for each deleted message that contains one of the texts. */
export interface PurgeWatch {
  readonly containing: readonly string[];
  readonly onPurged: (message: Message) => Promise<void>;
}

const NO_WATCH: PurgeWatch = { containing: [], onPurged: () => Promise.resolve() };
const BATCH = 500;

export class Places {
  readonly #redis: RedisPort;
  readonly #settings: PlaceSettings;

  constructor(redis: RedisPort, settings: PlaceSettings) {
    this.#redis = redis;
    this.#settings = settings;
  }

  /** How many messages each queue has in its own places. */
  count(queues: readonly string[]): Promise<Map<string, QueueCounts>> {
    return countQueues(this.#redis, this.#settings, queues);
  }

  /** Sums over these queues. `arriving`, `held` and `dead-letter` include the messages of other queues. */
  countAll(queues: readonly string[]): Promise<Record<Place, number>> {
    return countAll(this.#redis, this.#settings, queues);
  }

  /** How many arriving and held messages each queue has. This reads the messages. A queue without any is left out. */
  async countTaken(queues: readonly string[]): Promise<Map<string, number>> {
    const counts = new Map<string, number>();
    for await (const { queue } of this.scan({ queues, places: ['arriving', 'held'] }))
      counts.set(queue, (counts.get(queue) ?? 0) + 1);
    return counts;
  }

  /** How many dead letters came from each queue. This walks through all of them. */
  async countDeadLetters(): Promise<Map<string, number>> {
    const counts = new Map<string, number>();
    let cursor = '';
    do {
      const page = await QUEUES_OF_DEAD_LETTERS.run(this.#redis, this.#settings.keys, cursor);
      for (const queue of page.queues) if (queue !== '') counts.set(queue, (counts.get(queue) ?? 0) + 1);
      cursor = page.cursor;
    } while (cursor !== '');
    return counts;
  }

  /** The instances that may own messages, dead ones included until they are recovered. */
  members(): Promise<Member[]> {
    return readMembers(this.#redis, this.#settings.keys);
  }

  /** The messages in some places, for `for await`. A text that is no envelope is left out. */
  scan(options: SearchOptions): Search {
    return new Search(this.#redis, this.#settings, options);
  }

  /** All messages of these tasks. A task can have several: a retry, a second call with its id, a dead letter. */
  async find(taskIds: Iterable<string>, options: Omit<SearchOptions, 'containing'>): Promise<Findings> {
    const wanted = new Set(taskIds);
    // With many ids it is quicker to decode every message.
    const search = this.scan(wanted.size > 100 ? options : { ...options, containing: [...wanted].map(literalPartOf) });
    const found: Found[] = [];
    for await (const message of search) if (message.taskId !== null && wanted.has(message.taskId)) found.push(message);
    return { found, gaveUp: search.gaveUp };
  }

  /** The fields of a queue's deferred messages, a page at a time: by their ETA, or each line in its order. */
  async *fieldsInOrder(place: DeferredPlace, queue: string): AsyncGenerator<readonly string[]> {
    const { keys } = this.#settings;
    if (place === 'limited') yield* linedUp(this.#redis, keys, queue, 'first');
    else yield (await this.#redis.command('ZRANGE', keys.parked(queue), 0, -1)) as string[];
  }

  /** The next message of each list of a queue that has one. */
  async heads(queue: string): Promise<{ readonly list: string; readonly raw: string }[]> {
    const lists = this.#listsOf(queue);
    const heads = await this.#redis.pipeline(lists.map((list) => ['LINDEX', list, -1] as const));
    return lists.flatMap((list, i) => (typeof heads[i] === 'string' ? [{ list, raw: heads[i] }] : []));
  }

  /** The limited message of a queue with the lowest score. Until scores are renewed, it has waited longest. */
  async firstLimited(queue: string): Promise<string | null> {
    const { keys } = this.#settings;
    const [field] = (await this.#redis.command('ZRANGE', keys.waiting(queue), 0, 0)) as string[];
    const entry = field === undefined ? null : await this.#redis.command('HGET', keys.unacked, field);
    return typeof entry === 'string' ? envelopeIn(entry, queue) : null;
  }

  /** Turns deferred messages into holds of an instance, due or not. Returns those that nobody else has taken. */
  hold<T extends DeferredMessage>(instance: string, messages: readonly T[]): Promise<T[]> {
    const { keys } = this.#settings;
    return moveAll(messages, (batch) =>
      HOLD_DEFERRED.run(this.#redis, repeatable(keys), keys, batch, instance, fieldsOf(batch)),
    );
  }

  /**
   * Puts all messages of a queue in this place at the front of its lists, unless a living celeriac worker other than `instance`
   * consumes the queue. Returns how many went back.
   */
  async giveBack(place: DeferredPlace, queue: string, instance = ''): Promise<number> {
    if ((await OTHER_CONSUMERS.run(this.#redis, this.#settings.keys, queue, instance)) > 0) return 0;
    return giveBackDeferred(this.#redis, this.#settings, { place, queue });
  }

  /**
   * Deletes the queued and limited messages of these queues, and returns how many there were. Held and parked messages stay,
   * as they do with a Python worker. Counterpart: _purge of kombu/transport/redis.py, 5.6.
   */
  async purge(queues: Iterable<string>, watch: PurgeWatch = NO_WATCH): Promise<number> {
    let purged = 0;
    for (const queue of queues) {
      const { keys } = this.#settings;
      // All lists are detached first, so that no worker takes from one while another is read.
      const lists = this.#listsOf(queue).map((list) => ({ list, detached: keys.purging(randomUUID()) }));
      const lengths = await Promise.all(
        lists.map(({ list, detached }) => DETACH_LIST.run(this.#redis, list, detached)),
      );
      purged += lengths.reduce((sum, length) => sum + length, await this.#purgeLimited(queue, watch));
      for (const { detached } of lists.filter((_list, i) => lengths[i] !== 0))
        await this.#purgeDetached(detached, watch);
    }
    return purged;
  }

  async #purgeLimited(queue: string, { containing, onPurged }: PurgeWatch): Promise<number> {
    const { keys } = this.#settings;
    const watched: DeferredMessage[] = [];
    for await (const message of this.scan({ queues: [queue], places: ['limited'], containing }))
      if (message.place === 'limited') watched.push(message);
    const removed = await moveAll(watched, (batch) => REMOVE_DEFERRED.run(this.#redis, keys, batch, fieldsOf(batch)));
    let purged = removed.length;
    for (let hasMore = true; hasMore;) {
      const fields = (await this.#redis.command('ZRANGE', keys.waiting(queue), 0, BATCH - 1)) as string[];
      purged += (await REMOVE_DEFERRED.run(this.#redis, keys, { place: 'limited', queue }, fields)).length;
      hasMore = fields.length === BATCH;
    }
    for (const message of removed) await onPurged(message);
    return purged;
  }

  async #purgeDetached(list: string, { containing: texts, onPurged }: PurgeWatch): Promise<void> {
    for (let cursor = '', hasMore = texts.length > 0; hasMore; hasMore = cursor !== '') {
      const page = await SEARCH_LIST.run(this.#redis, { keys: [list], cursor, most: BATCH, texts });
      for (const message of page.hits.flatMap(({ raw }) => readMessage(raw) ?? [])) await onPurged(message);
      cursor = page.cursor;
    }
    // DEL would block Redis for 60 ms a million messages.
    await this.#redis.command('UNLINK', list);
  }

  #listsOf(queue: string): string[] {
    const { keys, prioritySteps } = this.#settings;
    return prioritySteps.map((step) => keys.list(queue, step));
  }
}

/** Runs a script for each batch. Returns the messages at the positions that the script answers. */
async function moveAll<T extends DeferredMessage>(
  messages: readonly T[],
  move: (batch: Batch<T>) => Promise<number[]>,
): Promise<T[]> {
  const moved: T[] = [];
  for (const batch of inBatches(messages)) moved.push(...(await move(batch)).map((at) => batch.messages[at] as T));
  return moved;
}

function fieldsOf({ messages }: Batch<DeferredMessage>): string[] {
  return messages.map(({ field }) => field);
}

/** Keeps the order of the messages within each place and queue. */
function inBatches<T extends DeferredMessage>(messages: readonly T[]): Batch<T>[] {
  const batches: Batch<T>[] = [];
  for (const message of messages) {
    const { place, queue } = message;
    const open = batches.findLast((batch) => batch.place === place && batch.queue === queue);
    if (open !== undefined && open.messages.length < BATCH) open.messages.push(message);
    else batches.push({ place, queue, messages: [message] });
  }
  return batches;
}

/**
 * A part of a task's id that every JSON encoder writes as it is. Python escapes characters beyond ASCII, and writes a UUID
 * object without its dashes.
 */
export function literalPartOf(id: string): string {
  const lastGroup = /^[\da-f]{8}(?:-[\da-f]{4}){3}-([\da-f]{12})$/u.exec(id)?.[1];
  return (
    lastGroup ?? id.split(/[^\w .:@-]/u).reduce((longest, part) => (part.length > longest.length ? part : longest))
  );
}
