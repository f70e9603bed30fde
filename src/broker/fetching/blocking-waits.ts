/**
 * Waits for messages without risking one: BLMOVE from each watched list into an inbox of this instance, on a socket of its own
 * that is opened when first needed. The fetcher takes the message from the inbox, or gives it back if no slot is free.
 *
 * Redis serves blocked clients in the order they came, and Python workers repeat their BRPOP every second. So while a list has
 * traffic, our pop is repeated as often, or it would get nearly every message (docs/contributing/adr/0003).
 */
import { RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { Nudge } from '../../util/async/wakeup.ts';
import { sleep } from '../../util/async/sleep.ts';

export interface BlockingWaitsOptions {
  readonly logger: Logger;
  readonly leaseSeconds: number;
  /** The key of this instance's inbox for a list. */
  readonly inboxOf: (list: string) => string;
  /** Whether a slot is free for the message that a pop would bring. */
  readonly mayPop: () => boolean;
  /** Opens a connection that never resends a command. */
  readonly open: () => RedisPort;
  /** For CLIENT UNBLOCK. */
  readonly commands: RedisPort;
  /** Ends a wait. It is given here when a pop brings a message. */
  readonly nudge: Nudge;
}

interface Watch {
  readonly list: string;
  readonly port: RedisPort;
  /** Undefined while the socket is not open; null if the server refuses CLIENT ID. */
  clientId: number | null | undefined;
  /** The loop of pops on this list; undefined while none runs. */
  pending: Promise<void> | undefined;
  /** The time limit of the pop that Redis has not answered yet; 0 if there is none. */
  blockingMs: number;
  /** When a pop last brought a message, by `performance.now()`. */
  usedAt: number;
  /** The list is no longer consumed. */
  isDropped: boolean;
}

/** A shorter wait returns at once. */
export const SHORTEST_WAIT_MS = 5;
/** The range of a pop's time limit on a list with traffic. */
const [SHORTEST_POP_MS, FAIR_POP_MS] = [500, 1500];
/** A list without a message for this long is quiet. Its pops last longer, since some hosts bill each command. */
const QUIET_AFTER_MS = 30_000;

/**
 * The longest pop on a quiet list. A pop outlives a process that is stopped or cut off, and it must end before other members
 * recover that process, or nobody would look into its inbox again.
 */
export function longestPopMs(leaseSeconds: number): number {
  return Math.max(FAIR_POP_MS, Math.min(5500, (leaseSeconds * 1000) / 3));
}

/** The inboxes that may contain a message, each with its list. `message` is set if it is known to be the only one there. */
export type FilledInboxes = Map<string, { readonly list: string; readonly message?: string | undefined }>;

export class BlockingWaits {
  /** The fetcher removes the inboxes that it empties. */
  readonly filled: FilledInboxes = new Map();
  readonly #options: BlockingWaitsOptions;
  readonly #watches = new Map<string, Watch>();
  /** The watches of the current wait. When a pop on one of these times out, the next begins. */
  #wanted: readonly Watch[] = [];
  /** How often inboxes were given back. */
  #givenBack = 0;

  constructor(options: BlockingWaitsOptions) {
    this.#options = options;
  }

  /**
   * Waits for a message, a nudge, or `maxMs`; at most a second while a list's socket is not open.
   *
   * @param free - free slots. If there is one for every list, the other pops go on afterwards: ending and restarting them
   *   would cost more than the rest of a task's way.
   * @returns true if the time ran out with a pop on each list, so the lists are empty
   */
  async wait(lists: readonly string[], maxMs: number, free: number): Promise<boolean> {
    const watches = lists.map((list) => this.#watch(list));
    const areOpen = (): boolean => watches.every((watch) => watch.clientId !== undefined);
    const ms = Math.min(maxMs, areOpen() ? Infinity : 1000);
    if (ms < SHORTEST_WAIT_MS) return false;
    this.#wanted = watches;
    for (const watch of watches) watch.pending ??= this.#pop(watch);
    const wasWoken = this.filled.size > 0 || (await this.#options.nudge.wait(ms));
    this.#wanted = [];
    // Deferred until the message is delivered. A pop that the unblock misses brings its message later, to be given back.
    if (wasWoken && free <= this.#watches.size) setImmediate(() => void this.#unblock(this.#unwanted()));
    return !wasWoken && areOpen() && watches.every((watch) => watch.blockingMs > 0);
  }

  /** Inboxes were given back. A pop's reply may be older than that, so its message must be looked for and not be trusted. */
  doubt(): void {
    for (const [inbox, { list }] of this.filled) this.filled.set(inbox, { list });
    this.#givenBack += 1;
  }

  /** Restarts the pops of the current wait that ended because no slot was free. */
  resume(): void {
    if (this.#wanted.length === 0 || !this.#options.mayPop()) return;
    for (const watch of this.#wanted) watch.pending ??= this.#pop(watch);
  }

  /** Ends every blocking pop. Resolves when each has been answered. */
  unblock(): Promise<void> {
    return this.#unblock(this.#watches.values());
  }

  /** Resolves when no message can come from these lists any more. */
  async drop(lists: readonly string[]): Promise<void> {
    const dropped = lists.flatMap((list) => this.#watches.get(list) ?? []);
    for (const watch of dropped) watch.isDropped = true;
    await this.#unblock(dropped);
    for (const watch of dropped) {
      watch.port.destroy();
      if (this.#watches.get(watch.list) === watch) this.#watches.delete(watch.list);
    }
  }

  /** Drops the connections. */
  destroy(): void {
    for (const watch of this.#watches.values()) watch.port.destroy();
    this.#watches.clear();
  }

  /** Resolves when no message can come any more. */
  async close(): Promise<void> {
    const ended = this.unblock();
    for (const watch of this.#watches.values()) if (watch.blockingMs === 0) watch.port.destroy();
    await ended;
    this.destroy();
  }

  #unwanted(): Watch[] {
    return [...this.#watches.values()].filter((watch) => !this.#wanted.includes(watch));
  }

  async #unblock(watches: Iterable<Watch>): Promise<void> {
    const pending: Promise<void>[] = [];
    for (const watch of watches) {
      if (watch.pending === undefined) continue;
      pending.push(watch.pending);
      if (watch.blockingMs === 0 || typeof watch.clientId !== 'number') continue;
      // If this is not allowed, or there is no client id, the pop ends by its time limit.
      this.#options.commands.command('CLIENT', 'UNBLOCK', watch.clientId).catch(() => undefined);
    }
    await Promise.all(pending);
  }

  #watch(list: string): Watch {
    const known = this.#watches.get(list);
    if (known?.isDropped === false) return known;
    const port = this.#options.open();
    const watch: Watch = {
      list,
      port,
      clientId: undefined,
      pending: undefined,
      blockingMs: 0,
      usedAt: -Infinity,
      isDropped: false,
    };
    port.on('lost', () => (watch.clientId = undefined));
    this.#watches.set(list, watch);
    return watch;
  }

  async #pop(watch: Watch): Promise<void> {
    const { list, port } = watch;
    // Kept from the start of each pop: the process may join anew, with other inboxes, while it blocks.
    let inbox = this.#options.inboxOf(list);
    try {
      await port.connect();
      // The task of the previous message may have ended already. Its result is written first.
      await new Promise((resolve) => setImmediate(resolve));
      if (watch.clientId === undefined) watch.clientId = await clientIdOf(port);
      while (this.#wanted.includes(watch) && !watch.isDropped && this.#options.mayPop()) {
        inbox = this.#options.inboxOf(list);
        const givenBack = this.#givenBack;
        watch.blockingMs = this.#popMs(watch);
        const moved = await port.command('BLMOVE', list, inbox, 'RIGHT', 'LEFT', (watch.blockingMs / 1000).toFixed(3));
        watch.blockingMs = 0;
        if (moved === null) continue;
        watch.usedAt = performance.now();
        this.#markFilled(inbox, list, this.#givenBack === givenBack ? (moved as string) : undefined);
        return;
      }
    } catch (error) {
      // The connection broke, the user may not run BLMOVE, or the key is no list, which the next take reports.
      this.#options.logger.debug(`Waiting on ${JSON.stringify(list)} was cut short`, { error });
      await this.#lookUntilEnded(inbox, watch, error instanceof RedisReplyError ? 0 : watch.blockingMs);
    } finally {
      watch.blockingMs = 0;
      watch.pending = undefined;
    }
  }

  /** At random, so that workers do not keep their order among Redis' blocked clients. */
  #popMs({ usedAt }: Watch): number {
    const isQuiet = performance.now() - usedAt > QUIET_AFTER_MS;
    const longest = isQuiet ? longestPopMs(this.#options.leaseSeconds) : FAIR_POP_MS;
    return longest - Math.random() * (FAIR_POP_MS - SHORTEST_POP_MS);
  }

  /**
   * The reply of a pop may have been lost. And until Redis notices that the connection is gone, the pop goes on there and can
   * still move a message. So the inbox is checked until the pop's time limit must have passed.
   */
  async #lookUntilEnded(inbox: string, watch: Watch, popMs: number): Promise<void> {
    watch.blockingMs = 0;
    this.#markFilled(inbox, watch.list);
    for (let waitedMs = 0; waitedMs <= popMs; waitedMs += SHORTEST_POP_MS) {
      await sleep(SHORTEST_POP_MS);
      this.#markFilled(inbox, watch.list);
    }
  }

  #markFilled(inbox: string, list: string, message?: string): void {
    this.filled.set(inbox, { list, message: this.filled.has(inbox) ? undefined : message });
    this.#options.nudge.give();
  }
}

/** Null if the server or a proxy refuses the command. */
async function clientIdOf(port: RedisPort): Promise<number | null> {
  try {
    return Number(await port.command('CLIENT', 'ID'));
  } catch (error) {
    if (error instanceof RedisReplyError) return null;
    throw error;
  }
}
