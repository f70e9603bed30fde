/**
 * Waits for results through pub/sub, without polling. All waits share one subscriber connection.
 * Counterparts: celery/backends/redis.py (ResultConsumer), asynchronous.py, 5.6.3.
 *
 * For each task id, the waiter sends SUBSCRIBE and then one GET. It sends UNSUBSCRIBE when the task is ready or its
 * last waiter is gone. The GET is sent only after the SUBSCRIBE is confirmed, so one of the two sees the result no
 * matter when it is stored. After a reconnect, all subscribed ids are read again to catch missed messages.
 *
 * Commands from one event loop iteration are combined, so thousands of waits take only a few round trips.
 */
import { BackendError } from '../../errors.ts';
import { JSON_ONLY, type Logger } from '../../log.ts';
import type { SubscriberPort } from '../../redis/base/port.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { AwaitedResults, type Awaited, type HasStatus } from '../awaited-results.ts';
import type { ResultKeys } from './keys.ts';

/** Maximum number of channels per SUBSCRIBE and of ids per read, so that no command blocks Redis for long. */
const CHUNK = 500;
/** A new connection does not count as missing for this long. */
const OPENING_MS = 400;

export interface ResultWaiterOptions<Meta extends HasStatus> {
  readonly keys: ResultKeys;
  readonly logger: Logger;
  /** Opens the pub/sub connection. Called on the first wait; `close` closes the connection. */
  readonly openSubscriber: () => SubscriberPort;
  /**
   * Reads the stored metas. A missing result yields a PENDING meta, and an unreadable one yields an Error. Rejects if
   * Redis stays unreachable.
   */
  readonly fetchMany: (ids: readonly string[]) => Promise<readonly (Meta | Error)[]>;
  /** Decodes a published message. Rejects if it is not a valid result meta. */
  readonly decode: (payload: Buffer) => Promise<Meta>;
}

export class ResultWaiter<Meta extends HasStatus> extends AwaitedResults<Meta> {
  readonly #options: ResultWaiterOptions<Meta>;
  readonly #listening = new Set<Awaited<Meta>>();
  /** Tasks for which an invalid message was already logged. Only the first one per task is logged. */
  readonly #loggedBadMessage = new WeakSet<Awaited<Meta>>();
  /**
   * `#fresh` lists the tasks to subscribe to, and `#stale` the channels to unsubscribe from. The commands are sent at
   * the end of the event loop iteration.
   */
  #fresh: Awaited<Meta>[] = [];
  #stale = new Set<string>();
  #subscriber: SubscriberPort | null = null;
  #isConnected = false;
  #openedAt = 0;
  #flushing: Promise<void> | null = null;

  constructor(options: ResultWaiterOptions<Meta>) {
    super(options.logger);
    this.#options = options;
  }

  /** Rejects all pending waits and closes the subscriber. Idempotent. */
  async close(): Promise<void> {
    this.rejectAllWaits();
    const subscriber = this.#subscriber;
    this.#subscriber = null;
    if (this.#isConnected) await subscriber?.close();
    else subscriber?.destroy();
    await this.#flushing;
  }

  protected override onAwaited(awaited: Awaited<Meta>): void {
    this.#fresh.push(awaited);
    this.#schedule();
  }

  protected override onDropped(awaited: Awaited<Meta>): void {
    this.#listening.delete(awaited);
    this.#stale.add(this.#options.keys.task(awaited.id));
    this.#schedule();
  }

  protected override isDisconnected(): boolean {
    return this.#subscriber?.isReady === false && performance.now() - this.#openedAt >= OPENING_MS;
  }

  #schedule(): void {
    if (this.isClosed()) return;
    this.#flushing ??= this.#flush();
  }

  /**
   * Sends the queued subscribe and unsubscribe commands until none are left. Only one flush runs at a time. Never
   * rejects; errors are passed to the waiters.
   */
  async #flush(): Promise<void> {
    do {
      await new Promise((resolve) => setImmediate(resolve));
      const fresh = this.#fresh.splice(0, CHUNK).filter((awaited) => this.isAwaited(awaited));
      await this.#unsubscribeStale();
      if (fresh.length > 0 && !this.isClosed()) await this.#listen(fresh);
    } while (!this.isClosed() && (this.#fresh.length > 0 || this.#stale.size > 0));
    this.#flushing = null;
  }

  async #unsubscribeStale(): Promise<void> {
    const { keys, logger } = this.#options;
    // Keep the subscription if a new wait for the same task began after its channel was queued for unsubscribing.
    const channels = [...this.#stale].filter((channel) => this.find(keys.taskOf(channel) ?? '') === undefined);
    this.#stale.clear();
    if (this.#subscriber === null) return;
    for (let i = 0; i < channels.length; i += CHUNK) {
      try {
        await this.#subscriber.unsubscribe(...channels.slice(i, i + CHUNK));
      } catch (error) {
        // The channel stays subscribed, which is harmless: `#onMessage` ignores messages for tasks that no caller is
        // waiting for.
        if (!this.isClosed()) logger.debug('unsubscribing from results failed', { error });
      }
    }
  }

  async #listen(fresh: readonly Awaited<Meta>[]): Promise<void> {
    try {
      const subscriber = await this.#connected();
      await subscriber.subscribe(...fresh.map((awaited) => this.#options.keys.task(awaited.id)));
      for (const awaited of fresh) if (this.isAwaited(awaited)) this.#listening.add(awaited);
    } catch (error) {
      this.reject(fresh, new BackendError('cannot wait for results: subscribing failed', { cause: error }));
      return;
    }
    await this.#read(fresh);
  }

  async #connected(): Promise<SubscriberPort> {
    if (this.#subscriber !== null) return this.#subscriber;
    const subscriber = this.#options.openSubscriber();
    this.#subscriber = subscriber;
    this.#openedAt = performance.now();
    subscriber.onMessage((channel, payload) => void this.#onMessage(channel, payload));
    try {
      await subscriber.connect();
    } catch (error) {
      // Reset the subscriber so that the next wait opens a new connection.
      this.#subscriber = null;
      subscriber.destroy();
      throw error;
    }
    this.#isConnected = true;
    subscriber.on('ready', () => void this.#readAgain());
    return subscriber;
  }

  /** Reads the tasks' stored states and passes them, or any errors, to their waiters. */
  async #read(tasks: readonly Awaited<Meta>[]): Promise<void> {
    let metas: readonly (Meta | Error)[];
    try {
      metas = await this.#options.fetchMany(tasks.map((awaited) => awaited.id));
    } catch (error) {
      this.reject(tasks, new BackendError(`results cannot be read: ${errorMessage(error)}`, { cause: error }));
      return;
    }
    for (const [i, awaited] of tasks.entries()) {
      const meta = metas[i];
      if (meta === undefined || !this.isAwaited(awaited)) continue;
      if (meta instanceof Error) this.finish(awaited, meta);
      else if (meta.status !== 'PENDING') this.report(awaited, meta);
    }
  }

  /**
   * Reads all subscribed tasks again after a reconnect, to catch results that were published during the outage. Never
   * rejects.
   */
  async #readAgain(): Promise<void> {
    const listening = [...this.#listening];
    for (let i = 0; i < listening.length; i += CHUNK) await this.#read(listening.slice(i, i + CHUNK));
  }

  /** Handles a task state published on a result channel. Never rejects. */
  async #onMessage(channel: string, payload: Buffer): Promise<void> {
    const awaited = this.find(this.#options.keys.taskOf(channel) ?? '');
    if (awaited === undefined) return;
    let meta: Meta;
    try {
      meta = await this.#options.decode(payload);
    } catch (error) {
      // The published message cannot be decoded, so read the task's result key. If that value cannot be decoded either
      // (for example, it has a custom type that is not registered here), reject the wait, which would otherwise hang.
      // If it can, the message was not a real result, so log it and keep waiting.
      const stored = await this.#storedError(awaited.id);
      if (!this.isAwaited(awaited)) return;
      if (stored !== undefined) {
        this.finish(awaited, stored);
      } else if (!this.#loggedBadMessage.has(awaited)) {
        this.#loggedBadMessage.add(awaited);
        this.#options.logger.warn(`ignored a message on ${channel} that is not a valid result`, {
          error,
          bytes: payload.length,
          [JSON_ONLY]: true,
        });
      }
      return;
    }
    // Decoding is asynchronous, so a later message for this task may have been decoded first and ended the wait.
    if (this.isAwaited(awaited)) this.report(awaited, meta);
  }

  /** Returns the error from decoding the task's stored value, or undefined if there is none. Never rejects. */
  async #storedError(id: string): Promise<Error | undefined> {
    try {
      const [meta] = await this.#options.fetchMany([id]);
      return meta instanceof Error ? meta : undefined;
    } catch {
      // Redis is unreachable, so keep waiting. `#readAgain` reads the results of all awaited tasks after the reconnect,
      // and reports an undecodable one then.
      return undefined;
    }
  }
}
