/**
 * Manages this process's inboxes: the Redis lists that BLMOVE moves messages into, one per watched list. A message in
 * an inbox is either taken, or requeued without the redelivered flag.
 */
import type { FilledInboxes } from './blocking-waits.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { REQUEUE_INBOXES } from '../holding/scripts.ts';
import type { Sources } from '../base/sources.ts';

export type Inbox = readonly [inbox: string, list: string];

export interface InboxesOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly sources: Sources;
  /** Returns the id under which this process is currently registered in Redis. Inbox keys contain it. */
  readonly instance: () => string;
  /** The inboxes (this worker's private lists that BLMOVE moves messages into) that may contain a message. */
  readonly filled: FilledInboxes;
  readonly onRequeued: () => void;
}

export class Inboxes {
  readonly #options: InboxesOptions;

  constructor(options: InboxesOptions) {
    this.#options = options;
  }

  of(list: string): string {
    return this.#options.keys.inbox(this.#options.instance(), list);
  }

  /** Returns the inboxes that may contain a message. */
  filled(): Inbox[] {
    return [...this.#options.filled].map(([inbox, { list }]): Inbox => [inbox, list]);
  }

  /**
   * Returns the inboxes under this process's current id that may contain a message. First requeues the messages in
   * inboxes under an id that the process had before it registered again.
   */
  async own(): Promise<Inbox[]> {
    const own: Inbox[] = [];
    const others: Inbox[] = [];
    for (const pair of this.filled()) (pair[0] === this.of(pair[1]) ? own : others).push(pair);
    await this.requeue(others);
    return own;
  }

  /**
   * Returns the inbox of every consumed list, plus any other inbox that may contain a message, such as one from before
   * this process registered again under a new id.
   */
  all(): Inbox[] {
    const own = this.#options.sources.lists.map((list): Inbox => [this.of(list), list]);
    return [...new Map([...own, ...this.filled()])];
  }

  /**
   * Returns the inboxes (private BLMOVE destinations) for the given queue lists, but only those that may contain a
   * message.
   */
  from(lists: readonly string[]): Inbox[] {
    return this.filled().filter(([, list]) => lists.includes(list));
  }

  async requeue(inboxes: readonly Inbox[] = this.filled()): Promise<void> {
    if (inboxes.length === 0) return;
    await this.emptying(inboxes, () => REQUEUE_INBOXES.run(this.#options.redis, inboxes));
    this.#options.onRequeued();
  }

  /**
   * Runs `work`, which empties the inboxes in Redis. They are marked as empty beforehand, so that a message that
   * arrives during `work` is not missed. They are marked as filled again if `work` fails.
   */
  async emptying<T>(inboxes: readonly Inbox[], work: () => Promise<T>): Promise<T> {
    const { filled } = this.#options;
    for (const [inbox] of inboxes) filled.delete(inbox);
    try {
      return await work();
    } catch (error) {
      for (const [inbox, list] of inboxes) filled.set(inbox, { list });
      throw error;
    }
  }
}
