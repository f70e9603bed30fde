/**
 * Tracks the Redis lists that a worker consumes, in the order in which they are drained. As in kombu 5.6
 * (transport/redis.py), lists are ordered by priority step first, and then by queue according to
 * `queue_order_strategy`.
 */
import type { BrokerKeys } from './keys.ts';
import { priorityStep } from './priorities.ts';

export type QueueOrderStrategy = 'round_robin' | 'sorted' | 'priority';

/**
 * The Redis lists to fetch from, in the format that take.lua expects. `keys` is a grid with `width` lists per row: rows
 * are drained in order, and the lists within a row round-robin. `queues[i]` is the queue name of `keys[i]`.
 */
export interface SourceLists {
  readonly keys: readonly string[];
  readonly width: number;
  readonly queues: readonly string[];
  readonly queuesJson: readonly string[];
}

/**
 * An idle worker needs one connection per list that it waits on with BLMOVE. With up to this many lists, it waits on
 * all. With more, it waits only on each queue's highest-priority list and on lists that have had a message.
 */
const WATCH_ALL = 8;
/** Maximum number of connections for blocking pops. fetching/list-poller.ts polls the remaining lists. */
const MAX_WATCHED = 32;

export class Sources {
  readonly #keys: BrokerKeys;
  readonly #steps: readonly number[];
  readonly #strategy: QueueOrderStrategy;
  readonly #seen = new Set<string>();
  #consumed: readonly string[] = [];
  #paused: ReadonlySet<string> = new Set();
  #queues: readonly string[] = [];
  #lists: SourceLists = { keys: [], width: 1, queues: [], queuesJson: [] };
  readonly #queueOf = new Map<string, string>();

  constructor(keys: BrokerKeys, steps: readonly number[], strategy: QueueOrderStrategy, queues: readonly string[]) {
    this.#keys = keys;
    this.#steps = steps;
    this.#strategy = strategy;
    this.set(queues);
  }

  /** All queues that the worker is configured to consume, including paused ones. */
  get consumed(): readonly string[] {
    return this.#consumed;
  }

  /** The consumed queues that are not paused. */
  get queues(): readonly string[] {
    return this.#queues;
  }

  /**
   * Returns the active queues in the order for the given round. With `round_robin`, each round starts at the next
   * queue.
   */
  rotated(round: number): readonly string[] {
    const first = this.#strategy === 'round_robin' ? round % Math.max(1, this.#queues.length) : 0;
    return [...this.#queues.slice(first), ...this.#queues.slice(0, first)];
  }

  /** Full keys of all lists of the queues that are not paused. */
  get lists(): readonly string[] {
    return this.#lists.keys;
  }

  /** Returns the full keys of the given queues' lists, one per queue and priority step. */
  listsOf(queues: readonly string[]): string[] {
    return this.#steps.flatMap((step) => queues.map((queue) => this.#keys.list(queue, step)));
  }

  pause(queues: ReadonlySet<string>): void {
    this.#paused = queues;
    this.set(this.#consumed);
  }

  set(queues: readonly string[]): void {
    this.#consumed = this.#strategy === 'sorted' ? queues.toSorted() : queues;
    const ordered = this.#consumed.filter((queue) => !this.#paused.has(queue));
    const pairs = this.#steps.flatMap((step) => ordered.map((queue) => ({ key: this.#keys.list(queue, step), queue })));
    this.#queues = ordered;
    // Only add to this map from list key to queue name, and never remove. A blocking pop that is still running on a
    // canceled queue's list can return a message, whose queue must then be looked up.
    for (const { key, queue } of pairs) this.#queueOf.set(key, queue);
    // The fetch script (take.lua) drains groups of lists one group after another, and alternates between the lists
    // within a group. The second argument is the group size: all queues of one priority for `round_robin`, and
    // otherwise 1, which gives a strict order.
    this.#lists = toLists(pairs, this.#strategy === 'round_robin' ? Math.max(1, ordered.length) : 1);
  }

  stepOf(priority: unknown): number {
    return priorityStep(priority, this.#steps);
  }

  queueOf(list: string): string {
    return this.#queueOf.get(list) ?? list;
  }

  /** Records that a message was found in this list, which makes the list eligible for a blocking pop. */
  markSeen(list: string): void {
    if (this.#queueOf.has(list)) this.#seen.add(list);
  }

  /** Returns the lists that get a blocking pop while the worker is idle. */
  watched(): string[] {
    const { keys } = this.#lists;
    if (keys.length <= WATCH_ALL) return [...keys];
    const first = new Set(this.#queues.map((queue) => this.#keys.list(queue, this.#steps[0] ?? 0)));
    return keys.filter((key) => first.has(key) || this.#seen.has(key)).slice(0, MAX_WATCHED);
  }

  /**
   * Returns the lists that an idle worker must poll, because all `MAX_WATCHED` connections for blocking pops are in
   * use. With fewer in use, it returns none: the only lists without a blocking pop are then priority lists that never
   * had a message, and the regular fetch checks those periodically.
   */
  polled(watched: readonly string[]): string[] {
    if (watched.length < MAX_WATCHED) return [];
    const others = new Set(watched);
    return this.#lists.keys.filter((key) => !others.has(key));
  }

  /** Returns the lists of the queues that match the predicate. */
  of(predicate: (queue: string) => boolean): SourceLists {
    const { keys, queues, width } = this.#lists;
    const pairs = keys.map((key, i) => ({ key, queue: queues[i] as string })).filter(({ queue }) => predicate(queue));
    return toLists(pairs, width === 1 ? 1 : Math.max(1, this.#queues.filter(predicate).length));
  }

  /**
   * Returns `lists` with the given inboxes prepended, so that the TAKE script drains them first. An inbox is this
   * worker's private list into which a blocking pop has moved a message.
   */
  withInboxes(
    filled: readonly (readonly [inbox: string, list: string])[],
    lists: SourceLists = this.#lists,
  ): SourceLists {
    if (filled.length === 0) return lists;
    const { width } = lists;
    const inboxes = filled.map(([inbox, list]) => ({ key: inbox, queue: this.queueOf(list) }));
    // The fetch script (take.lua) splits the keys into groups of `width` lists, one group per priority. Pad the inboxes
    // to a multiple of `width`, so that the groups after them stay aligned. Repeating an inbox is harmless, because it
    // is empty by the second read.
    while (inboxes.length % width !== 0) inboxes.push(inboxes[0] as { key: string; queue: string });
    const rest = lists.keys.map((key, i) => ({ key, queue: lists.queues[i] as string }));
    return toLists([...inboxes, ...rest], width);
  }
}

function toLists(pairs: readonly { key: string; queue: string }[], width: number): SourceLists {
  return {
    keys: pairs.map((pair) => pair.key),
    width,
    queues: pairs.map((pair) => pair.queue),
    queuesJson: pairs.map((pair) => JSON.stringify(pair.queue)),
  };
}
