/**
 * Waits for messages without risking their loss. A BLMOVE on each watched list moves the next message into an inbox, a
 * Redis list owned by this instance. Each list has its own connection, opened on first use. The fetcher then takes the
 * message from the inbox, or requeues it if no slot is free.
 *
 * A worker that numbers messages (numbering.ts) must not pop them blindly. Its BLMOVE only peeks: it puts the message
 * back where it was. A script that is sent right behind it then moves the message to the inbox, unless it needs a
 * position. Both replies arrive together, so for all other messages the pair acts like the usual BLMOVE.
 *
 * On a quiet list, the BLMOVE is sent alone, because some providers bill per command. That script and the read of new
 * revokes (control/revoke-feed.ts) then follow only if it finds a message.
 *
 * Redis serves blocked clients in arrival order, and Python workers reissue their BRPOP every second. While a list has
 * traffic, celeriac reissues its pop about as often. Otherwise it would get nearly every message
 * (docs/contributing/adr/0003).
 */
import { RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { Wakeup } from '../../util/async/wakeup.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { Intake } from './intake.ts';
import type { Numbering } from './numbering.ts';

export interface BlockingWaitsOptions {
  readonly logger: Logger;
  readonly leaseSeconds: number;
  /** Returns the key of this worker's private list into which BLMOVE moves the messages of `list`. */
  readonly inboxOf: (list: string) => string;
  /** Returns the id under which this process is currently registered in Redis. */
  readonly instance: () => string;
  readonly numbering: Pick<Numbering, 'mustPeek' | 'movePlain'> | undefined;
  readonly intake: Pick<Intake, 'taking' | 'readRevokes'>;
  /** Returns true if the worker has a free slot for another message. */
  readonly mayPop: () => boolean;
  /** Opens a connection that never resends a command. */
  readonly open: () => RedisPort;
  /** A non-blocking connection, used to send CLIENT UNBLOCK. */
  readonly commands: RedisPort;
  /** Signal that interrupts `wait`. This class triggers it when a pop returns a message. */
  readonly wakeup: Wakeup;
}

interface Watch {
  readonly list: string;
  readonly port: RedisPort;
  /** The connection's Redis client id. Undefined while disconnected, and null if the server rejects CLIENT ID. */
  clientId: number | null | undefined;
  /** The running BLMOVE loop for this list, or undefined if none is running. */
  pending: Promise<void> | undefined;
  /** Timeout of the BLMOVE that is in flight, or 0 if there is none. */
  blockingMs: number;
  /** When a pop last returned a message, as a `performance.now()` value. */
  usedAt: number;
  /** True once the list is no longer consumed. */
  isDropped: boolean;
}

/** `wait` returns immediately if its timeout is shorter than this. */
export const MIN_WAIT_MS = 5;
/** Minimum and maximum BLMOVE timeout on a list that has traffic. */
const [MIN_POP_MS, FAIR_POP_MS] = [500, 1500];
/**
 * A list counts as quiet after this long without a message. Quiet lists use longer timeouts, because some Redis
 * providers bill per command.
 */
const QUIET_AFTER_MS = 30_000;

/**
 * Returns the maximum BLMOVE timeout for a list without recent messages. A BLMOVE keeps running in Redis when its
 * process is suspended or cut off. It must time out before other workers declare that process dead and empty its
 * private lists, or it could move a message into a list that is never read again.
 */
export function maxPopMs(leaseSeconds: number): number {
  return Math.max(FAIR_POP_MS, Math.min(5500, (leaseSeconds * 1000) / 3));
}

/**
 * Maps each inbox (this worker's private BLMOVE destination) that may contain a message to its source list. `message`
 * is set if it is known to be the inbox's only message.
 */
export type FilledInboxes = Map<string, { readonly list: string; readonly message?: Buffer | undefined }>;

export class BlockingWaits {
  /** The BLMOVE destinations that may contain a message. The fetcher removes each from this map when it empties it. */
  readonly filled: FilledInboxes = new Map();
  readonly #options: BlockingWaitsOptions;
  readonly #watches = new Map<string, Watch>();
  /**
   * The lists, each with its connection, that the current `wait` call is waiting on. Their BLMOVE is sent again
   * whenever it times out.
   */
  #wanted: readonly Watch[] = [];
  /**
   * Incremented whenever popped messages are returned to their queues. A pop that sees it change knows that the message
   * in its reply may already be back in the queue.
   */
  #requeueCount = 0;
  /** The reads of new revokes for which popped messages wait. */
  readonly #reads = new Set<Promise<unknown>>();

  constructor(options: BlockingWaitsOptions) {
    this.#options = options;
  }

  /** True while a message in `filled` may be revoked without the worker knowing. Only a regular fetch may take it. */
  get isReadingRevokes(): boolean {
    return this.#reads.size > 0;
  }

  /**
   * Waits until a message arrives, the wait is interrupted, or `maxMs` passes. Waits at most one second if a list's
   * connection is not open yet.
   *
   * @param free - number of free slots. If there are more free slots than watched lists, the other pops keep running
   * after a message arrives, because canceling and reissuing them would cost more than all other per-task overhead.
   * @returns true if the wait timed out with a pop blocking on every list, which means that the lists are empty
   */
  async wait(lists: readonly string[], maxMs: number, free: number): Promise<boolean> {
    const watches = lists.map((list) => this.#watch(list));
    const areOpen = (): boolean => watches.every((watch) => watch.clientId !== undefined);
    const ms = Math.min(maxMs, areOpen() ? Infinity : 1000);
    if (ms < MIN_WAIT_MS) return false;
    this.#wanted = watches;
    for (const watch of watches) watch.pending ??= this.#pop(watch);
    const wasWoken = this.filled.size > 0 || (await this.#options.wakeup.wait(ms));
    this.#wanted = [];
    if (this.isReadingRevokes) await Promise.all(this.#reads);
    // The wait ended early, and the worker has too few free slots for the messages that the remaining BLMOVEs could
    // return, so cancel them. `setImmediate` lets the caller deliver the message that has arrived first. If another
    // BLMOVE returns a message in between and no slot is free, that message is requeued.
    if (wasWoken && free <= this.#watches.size) setImmediate(() => void this.#unblock(this.#unwanted()));
    return !wasWoken && areOpen() && watches.every((watch) => watch.blockingMs > 0);
  }

  /**
   * Forgets the messages that BLMOVE returned, after popped messages were put back into their queues. A reply may
   * predate that requeue, so the message must be read from Redis again.
   */
  invalidate(): void {
    for (const [inbox, { list }] of this.filled) this.filled.set(inbox, { list });
    this.#requeueCount += 1;
  }

  /** Restarts the pops of the current wait that stopped because no slot was free. */
  resume(): void {
    if (this.#wanted.length === 0 || !this.#options.mayPop()) return;
    for (const watch of this.#wanted) watch.pending ??= this.#pop(watch);
  }

  /** Cancels all blocking pops. Resolves when Redis has replied to each of them. */
  unblock(): Promise<void> {
    return this.#unblock(this.#watches.values());
  }

  /** Stops watching these lists. Resolves when no more messages can arrive from them. */
  async drop(lists: readonly string[]): Promise<void> {
    const dropped = lists.flatMap((list) => this.#watches.get(list) ?? []);
    for (const watch of dropped) watch.isDropped = true;
    await this.#unblock(dropped);
    for (const watch of dropped) {
      watch.port.destroy();
      if (this.#watches.get(watch.list) === watch) this.#watches.delete(watch.list);
    }
  }

  /** Closes all connections immediately. */
  destroy(): void {
    for (const watch of this.#watches.values()) watch.port.destroy();
    this.#watches.clear();
  }

  /** Cancels all pops and closes the connections. Resolves when no more messages can arrive. */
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
      // Interrupt the BLMOVE from another connection. Errors are ignored: if the Redis user may not run CLIENT UNBLOCK,
      // the BLMOVE just ends at its own timeout, as it does when its client id is unknown.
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
    // `inbox` is the private list that BLMOVE moves messages into. Its key contains this process's id, which changes if
    // the process is declared dead and registers again, so the loop below looks it up again before each BLMOVE.
    let inbox = this.#options.inboxOf(list);
    try {
      await port.connect();
      // Wait one event loop iteration before sending BLMOVE. If the task that was just delivered finishes immediately,
      // its result is then sent to Redis first, and is not delayed by this command.
      await new Promise((resolve) => setImmediate(resolve));
      if (watch.clientId === undefined) watch.clientId = await clientIdOf(port);
      while (this.#wanted.includes(watch) && !watch.isDropped && this.#options.mayPop()) {
        inbox = this.#options.inboxOf(list);
        const requeueCount = this.#requeueCount;
        const isQuiet = performance.now() - watch.usedAt > QUIET_AFTER_MS;
        const mustPeek = this.#options.numbering?.mustPeek(list) === true;
        watch.blockingMs = this.#popMs(isQuiet);
        const found = await (mustPeek ? this.#peek(watch, isQuiet) : this.#block(watch, inbox, isQuiet));
        watch.blockingMs = 0;
        if (found === null || found === false) continue;
        watch.usedAt = performance.now();
        if (isQuiet && !mustPeek) this.#readRevokes();
        if (found === true) this.#options.wakeup.notify();
        else this.#markFilled(inbox, list, this.#requeueCount === requeueCount ? found : undefined);
        return;
      }
    } catch (error) {
      // BLMOVE failed: the connection broke, the Redis user may not run it, or the key is not a list. Debug level is
      // enough, because the regular fetch (take.lua) reports a key of the wrong type. Unless Redis replied with an
      // error, the BLMOVE may still move a message, so keep checking its destination until it must have timed out.
      this.#options.logger.debug(`Waiting on ${JSON.stringify(list)} was cut short`, { error });
      await this.#pollUntilTimeout(inbox, watch, error instanceof RedisReplyError ? 0 : watch.blockingMs);
    } finally {
      watch.blockingMs = 0;
      watch.pending = undefined;
    }
  }

  /** Blocks once. Resolves to the message that is now in the inbox. */
  #block(watch: Watch, inbox: string, isQuiet: boolean): Promise<Buffer | null> {
    const pop = (): Promise<Buffer | null> => blockingMove(watch, inbox, 'LEFT');
    return isQuiet ? pop() : this.#options.intake.taking(pop, watch.port);
  }

  /** Like `#block`, but resolves to true if the message must be taken from its list. */
  async #peek(watch: Watch, isQuiet: boolean): Promise<Buffer | boolean | null> {
    const { list, port } = watch;
    const { numbering, instance, intake } = this.#options;
    const peek = blockingMove(watch, list, 'RIGHT');
    if (isQuiet && (await peek) === null) return null;
    const [, found] = await intake.taking(
      () => Promise.all([peek, numbering?.movePlain(port, instance(), list)]),
      port,
    );
    return found ?? true;
  }

  /** If the read fails, the message is left to a regular fetch, which reads again. */
  #readRevokes(): void {
    const read: Promise<unknown> = this.#options.intake
      .readRevokes()
      .catch(() => this.invalidate())
      .then(() => this.#reads.delete(read));
    this.#reads.add(read);
  }

  /**
   * Returns the timeout for the next pop. It is randomized so that workers do not keep a fixed order among Redis'
   * blocked clients.
   */
  #popMs(isQuiet: boolean): number {
    const maxMs = isQuiet ? maxPopMs(this.#options.leaseSeconds) : FAIR_POP_MS;
    return maxMs - Math.random() * (FAIR_POP_MS - MIN_POP_MS);
  }

  /**
   * Keeps checking the BLMOVE destination `inbox` after a failed pop, until the pop's timeout must have passed. The pop
   * may have moved a message although its reply was lost, and it can still move one until Redis notices that the
   * connection is gone.
   */
  async #pollUntilTimeout(inbox: string, watch: Watch, popMs: number): Promise<void> {
    watch.blockingMs = 0;
    this.#markFilled(inbox, watch.list);
    for (let waitedMs = 0; waitedMs <= popMs; waitedMs += MIN_POP_MS) {
      await sleep(MIN_POP_MS);
      this.#markFilled(inbox, watch.list);
    }
  }

  #markFilled(inbox: string, list: string, message?: Buffer): void {
    this.filled.set(inbox, { list, message: this.filled.has(inbox) ? undefined : message });
    this.#options.wakeup.notify();
  }
}

function blockingMove({ list, port, blockingMs }: Watch, to: string, end: 'LEFT' | 'RIGHT'): Promise<Buffer | null> {
  const seconds = (blockingMs / 1000).toFixed(3);
  return port.commandBuffers('BLMOVE', list, to, 'RIGHT', end, seconds) as Promise<Buffer | null>;
}

/** Returns the connection's client id, or null if the server or a proxy rejects CLIENT ID. */
async function clientIdOf(port: RedisPort): Promise<number | null> {
  try {
    return Number(await port.command('CLIENT', 'ID'));
  } catch (error) {
    if (error instanceof RedisReplyError) return null;
    throw error;
  }
}
