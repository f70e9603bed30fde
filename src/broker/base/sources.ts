/**
 * The lists a worker consumes from, in the order they are emptied. Kombu 5.6, transport/redis.py: the outer loop runs over
 * priority steps, the inner one over queues, whose turns follow `queue_order_strategy`.
 */
import type { BrokerKeys } from './keys.ts';

export type QueueOrderStrategy = 'round_robin' | 'sorted' | 'priority';

/** Source lists as TAKE wants them: rows of `width`, and for each list its queue. */
export interface SourceLists {
  readonly keys: readonly string[];
  readonly width: number;
  readonly queues: readonly string[];
  readonly queuesJson: readonly string[];
}

/** Up to this many lists, each gets a blocking pop. With more, only step 0 and the lists that have had a message do. */
const WATCH_ALL = 8;
/** The most sockets for blocking pops. fetching/list-poller.ts polls the remaining lists. */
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

  /** All queues, paused ones included. */
  get consumed(): readonly string[] {
    return this.#consumed;
  }

  /** The queues that messages are taken from. The members below leave paused queues out, too. */
  get queues(): readonly string[] {
    return this.#queues;
  }

  /** The queues in the order for this turn. With `round_robin`, each turn starts with another queue. */
  inTurn(turn: number): readonly string[] {
    const first = this.#strategy === 'round_robin' ? turn % Math.max(1, this.#queues.length) : 0;
    return [...this.#queues.slice(first), ...this.#queues.slice(0, first)];
  }

  /** Full keys of all lists. */
  get lists(): readonly string[] {
    return this.#lists.keys;
  }

  /** Full keys of the lists these queues have. */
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
    // Old entries stay, since a message may still come from a list that is no longer consumed.
    for (const { key, queue } of pairs) this.#queueOf.set(key, queue);
    // Without turns every list is a row of its own: a queue is emptied before the next is looked at.
    this.#lists = toLists(pairs, this.#strategy === 'round_robin' ? Math.max(1, ordered.length) : 1);
  }

  queueOf(list: string): string {
    return this.#queueOf.get(list) ?? list;
  }

  /** A take found a message in this list, so it is worth a socket from now on. */
  seen(list: string): void {
    if (this.#queueOf.has(list)) this.#seen.add(list);
  }

  /** The lists to block on while idle. */
  watched(): string[] {
    const { keys } = this.#lists;
    if (keys.length <= WATCH_ALL) return [...keys];
    const first = new Set(this.#queues.map((queue) => this.#keys.list(queue, this.#steps[0] ?? 0)));
    return keys.filter((key) => first.has(key) || this.#seen.has(key)).slice(0, MAX_WATCHED);
  }

  /** The lists to poll because all sockets are in use. While sockets are left, takes cover the unused priorities. */
  beyond(watched: readonly string[]): string[] {
    if (watched.length < MAX_WATCHED) return [];
    const others = new Set(watched);
    return this.#lists.keys.filter((key) => !others.has(key));
  }

  /** The lists of some queues. */
  of(isMeant: (queue: string) => boolean): SourceLists {
    const { keys, queues, width } = this.#lists;
    const pairs = keys.map((key, i) => ({ key, queue: queues[i] as string })).filter(({ queue }) => isMeant(queue));
    return toLists(pairs, width === 1 ? 1 : Math.max(1, this.#queues.filter(isMeant).length));
  }

  /** The lists, preceded by the inboxes that may contain a message, which are emptied first. */
  withInboxes(
    filled: readonly (readonly [inbox: string, list: string])[],
    lists: SourceLists = this.#lists,
  ): SourceLists {
    if (filled.length === 0) return lists;
    const { width } = lists;
    const inboxes = filled.map(([inbox, list]) => ({ key: inbox, queue: this.queueOf(list) }));
    // A row must be full, so an inbox is repeated. It is empty the second time.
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
