/**
 * Waiting for results: one subscriber connection, a map of the ids awaited, one resolver. Nothing is polled.
 * Counterparts: celery/backends/redis.py (ResultConsumer), asynchronous.py, 5.6.3; the shape is a request multiplexer.
 *
 * Life of an awaited id: new --SUBSCRIBE, then one GET--> listening --ready meta, or its last waiter gone--> dropped,
 * then UNSUBSCRIBE. Invariant: the GET follows the confirmed SUBSCRIBE, so a result stored at any moment is seen by one
 * of the two. After a reconnect every listening id is read again, for what was published meanwhile.
 * All commands of one turn of the event loop travel together, so thousands of waits cost a few round trips.
 */
import { BackendError } from '../../errors.ts';
import { SAID, type Logger } from '../../log.ts';
import type { SubscriberPort } from '../../redis/base/port.ts';
import { textOf } from '../../redis/base/classify-error.ts';
import { AwaitedResults, type Awaited, type HasStatus } from '../awaited-results.ts';
import type { ResultKeys } from './keys.ts';

/** Channels in one SUBSCRIBE, ids in one read: none holds Redis up for long. */
const CHUNK = 500;

export interface ResultWaiterOptions<Meta extends HasStatus> {
  readonly keys: ResultKeys;
  readonly logger: Logger;
  /** Opened with the first wait, closed by `close`. */
  readonly openSubscriber: () => SubscriberPort;
  /** What is stored: a PENDING meta where nothing is; an Error for an id alone, a rejection when Redis stays away. */
  readonly fetchMany: (ids: readonly string[]) => Promise<readonly (Meta | Error)[]>;
  /** Rejects when the bytes are no meta. */
  readonly decode: (payload: Buffer) => Promise<Meta>;
}

export class ResultWaiter<Meta extends HasStatus> extends AwaitedResults<Meta> {
  readonly #options: ResultWaiterOptions<Meta>;
  readonly #listening = new Set<Awaited<Meta>>();
  /** One bad message of a task is logged, and its others are ignored in silence. */
  readonly #toldBadMessage = new WeakSet<Awaited<Meta>>();
  /** Ids without a subscription yet, and channels nobody listens to any more; both wait for the end of the turn. */
  #fresh: Awaited<Meta>[] = [];
  #stale = new Set<string>();
  #subscriber: SubscriberPort | null = null;
  #isConnected = false;
  #flushing: Promise<void> | null = null;

  constructor(options: ResultWaiterOptions<Meta>) {
    super(options.logger);
    this.#options = options;
  }

  /** Rejects every wait and closes the subscriber. Idempotent. */
  async close(): Promise<void> {
    this.refuseWaits();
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

  #schedule(): void {
    if (this.isClosed()) return;
    this.#flushing ??= this.#flush();
  }

  /** Carries out what gathered, until nothing is left. Never rejects: errors go to the waits. Never runs twice at once. */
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
    // An id may be awaited anew since it was dropped: its subscription stays.
    const channels = [...this.#stale].filter((channel) => this.find(keys.taskOf(channel) ?? '') === undefined);
    this.#stale.clear();
    if (this.#subscriber === null) return;
    for (let i = 0; i < channels.length; i += CHUNK) {
      try {
        await this.#subscriber.unsubscribe(...channels.slice(i, i + CHUNK));
      } catch (error) {
        // Harmless but not silent: a message on such a channel is ignored.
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
      this.reject(fresh, new BackendError('results can not be awaited: subscribing failed', { cause: error }));
      return;
    }
    await this.#read(fresh);
  }

  async #connected(): Promise<SubscriberPort> {
    if (this.#subscriber !== null) return this.#subscriber;
    const subscriber = this.#options.openSubscriber();
    this.#subscriber = subscriber;
    subscriber.onMessage((channel, payload) => void this.#onMessage(channel, payload));
    try {
      await subscriber.connect();
    } catch (error) {
      // The next wait begins anew.
      this.#subscriber = null;
      subscriber.destroy();
      throw error;
    }
    this.#isConnected = true;
    subscriber.on('ready', () => void this.#readAgain());
    return subscriber;
  }

  /** Reads what is stored under the ids; the errors go to their waits. */
  async #read(many: readonly Awaited<Meta>[]): Promise<void> {
    let metas: readonly (Meta | Error)[];
    try {
      metas = await this.#options.fetchMany(many.map((awaited) => awaited.id));
    } catch (error) {
      this.reject(many, new BackendError(`results cannot be read: ${textOf(error)}`, { cause: error }));
      return;
    }
    for (const [i, awaited] of many.entries()) {
      const meta = metas[i];
      if (meta === undefined || !this.isAwaited(awaited)) continue;
      if (meta instanceof Error) this.finish(awaited, meta);
      else if (meta.status !== 'PENDING') this.report(awaited, meta);
    }
  }

  /** The subscriber is back and its subscriptions with it: what was published meanwhile is stored. Never rejects. */
  async #readAgain(): Promise<void> {
    const listening = [...this.#listening];
    for (let i = 0; i < listening.length; i += CHUNK) await this.#read(listening.slice(i, i + CHUNK));
  }

  /** Never rejects. */
  async #onMessage(channel: string, payload: Buffer): Promise<void> {
    const awaited = this.find(this.#options.keys.taskOf(channel) ?? '');
    if (awaited === undefined) return;
    let meta: Meta;
    try {
      meta = await this.#options.decode(payload);
    } catch (error) {
      // What is stored can't be read either, as where its type is not registered here: nothing better will come.
      const stored = await this.#storedError(awaited.id);
      if (!this.isAwaited(awaited)) return;
      if (stored !== undefined) {
        this.finish(awaited, stored);
      } else if (!this.#toldBadMessage.has(awaited)) {
        this.#toldBadMessage.add(awaited);
        this.#options.logger.warn(`a message on ${channel} is no result, ignored`, {
          error,
          bytes: payload.length,
          [SAID]: true,
        });
      }
      return;
    }
    // A later state may have been read first, where this one took longer to decompress.
    if (this.isAwaited(awaited)) this.report(awaited, meta);
  }

  /** Why what is stored of a task can't be read; never rejects. */
  async #storedError(id: string): Promise<Error | undefined> {
    try {
      const [meta] = await this.#options.fetchMany([id]);
      return meta instanceof Error ? meta : undefined;
    } catch {
      // Redis is away: all is read again once it is back.
      return undefined;
    }
  }
}
