/** The inboxes of this process, one for each watched list. A message in one is taken, or given back unmarked. */
import type { FilledInboxes } from './blocking-waits.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { GIVE_BACK } from '../holding/scripts.ts';
import type { Sources } from '../base/sources.ts';

export type Inbox = readonly [inbox: string, list: string];

export interface InboxesOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly sources: Sources;
  /** The current instance of this process. */
  readonly instance: () => string;
  /** Inboxes that may contain a message. */
  readonly filled: FilledInboxes;
  readonly onGivenBack: () => void;
}

export class Inboxes {
  readonly #options: InboxesOptions;

  constructor(options: InboxesOptions) {
    this.#options = options;
  }

  of(list: string): string {
    return this.#options.keys.inbox(this.#options.instance(), list);
  }

  /** Inboxes that may contain a message. */
  filled(): Inbox[] {
    return [...this.#options.filled].map(([inbox, { list }]): Inbox => [inbox, list]);
  }

  /** The inboxes to take from. Those of a former instance are given back first. */
  async own(): Promise<Inbox[]> {
    const own: Inbox[] = [];
    const others: Inbox[] = [];
    for (const pair of this.filled()) (pair[0] === this.of(pair[1]) ? own : others).push(pair);
    await this.giveBack(others);
    return own;
  }

  /** Every inbox that could contain a message, including those of a former instance. */
  all(): Inbox[] {
    const own = this.#options.sources.lists.map((list): Inbox => [this.of(list), list]);
    return [...new Map([...own, ...this.filled()])];
  }

  /** The inboxes of these lists that may contain a message. */
  from(lists: readonly string[]): Inbox[] {
    return this.filled().filter(([, list]) => lists.includes(list));
  }

  async giveBack(inboxes: readonly Inbox[] = this.filled()): Promise<void> {
    if (inboxes.length === 0) return;
    await this.emptying(inboxes, () => GIVE_BACK.run(this.#options.redis, inboxes));
    this.#options.onGivenBack();
  }

  /** Marks the inboxes as empty before `work` runs, so a message that arrives meanwhile is noticed. Undone if `work` fails. */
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
