/**
 * Consumes broadcasts, the messages of fanout queues. They arrive over pub/sub and each subscriber gets its own copy.
 * Redis does not store them, so unacknowledged copies are kept in memory. Counterpart: kombu 5.6, transport/redis.py
 * _subscribe and _receive.
 *
 * For a broadcast, `ack` discards the copy, `requeue` redelivers it to this worker, `park` keeps it in memory until it
 * is due, and `deadLetter` stores it in Redis like any other dead letter. Copies that remain when the worker stops are
 * dropped.
 *
 * Differs from Celery:
 *   - Celery workers write broadcasts into `unacked`, where the copies of all workers share one field.
 *   - A broadcast that was pushed to the queue's list is run too (`adopt`). Celery's own clients put messages for a
 *     Broadcast there, because they do not declare its exchange and treat it as direct. Python workers never read that
 *     list.
 */
import { markReturned, type Crashes } from '../../protocol/crashes.ts';
import { decodeEnvelope } from '../../protocol/envelope.ts';
import { setRedelivered } from '../../protocol/redelivery.ts';
import type { SubscriberPort } from '../../redis/base/port.ts';
import type { FailedMessage, Holder } from '../base/holder.ts';
import { Delivery } from '../holding/delivery.ts';
import type { FanoutChannels } from '../base/fanout.ts';
import { queueBindings, type QueueBinding, type QueueDeclaration } from '../routing/queue.ts';
import { failedEntry } from '../holding/scripts.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { DEAD_LETTER_BROADCAST } from './scripts.ts';
import type { IntakeOptions } from './intake.ts';

export interface FanoutConsumerOptions extends Pick<IntakeOptions, 'redis' | 'keys' | 'logger' | 'maxMessageBytes'> {
  readonly queues: readonly QueueDeclaration[];
  readonly subscriber: SubscriberPort;
  readonly channels: FanoutChannels;
  readonly quarantineMaxLength: number;
  /** Passes received broadcasts to the worker. Must not throw. */
  readonly deliver: (deliveries: Delivery[]) => void;
}

/** Maximum number of broadcasts kept in memory. Pub/sub has no backpressure, so further broadcasts are dropped. */
const MAX_PENDING = 10_000;

interface Copy {
  readonly queue: string;
  readonly raw: string;
  timer?: NodeJS.Timeout;
}

export class FanoutConsumer implements Holder {
  /**
   * Stands in for the id of the owning worker process. Broadcasts are kept in memory, so they have no owner in Redis.
   */
  readonly instance = 'fanout';
  readonly #options: FanoutConsumerOptions;
  readonly #names: ReadonlySet<string>;
  /** The queues for each subscribed pattern. */
  readonly #subscriptions = new Map<string, string[]>();
  readonly #pending = new Map<string, Copy>();
  #count = 0;
  #dropped = 0;
  #isStopped = false;

  constructor(options: FanoutConsumerOptions) {
    this.#options = options;
    this.#names = new Set(
      options.queues.filter((queue) => queueBindings(queue).every(isFanout)).map(({ name }) => name),
    );
    for (const queue of options.queues) {
      for (const { exchange, routingKey } of queueBindings(queue).filter(isFanout)) {
        const pattern = options.channels.pattern(exchange, routingKey);
        this.#subscriptions.set(pattern, [...(this.#subscriptions.get(pattern) ?? []), queue.name]);
      }
    }
  }

  /** Subscribes to the channels. Once the promise resolves, every newly published broadcast is received. */
  async start(): Promise<void> {
    const { subscriber } = this.#options;
    subscriber.onMessage((channel, payload, pattern) => {
      const queues = this.#subscriptions.get(pattern ?? channel) ?? [];
      for (const queue of queues) this.#receive(queue, payload);
    });
    await subscriber.connect();
    const patterns = [...this.#subscriptions.keys()];
    // Use PSUBSCRIBE only for names with wildcards. A Redis ACL rule such as `&prefix*` allows SUBSCRIBE to any
    // matching channel, but allows PSUBSCRIBE only with that literal pattern, so plain names work with more ACLs.
    await subscriber.subscribe(...patterns.filter((pattern) => !isGlob(pattern)));
    await subscriber.psubscribe(...patterns.filter((pattern) => isGlob(pattern)));
  }

  /** Unsubscribes, and drops the broadcasts that are waiting for their ETA. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    const parked = [...this.#pending.entries()].filter(([, copy]) => copy.timer !== undefined);
    for (const [field, copy] of parked) {
      clearTimeout(copy.timer);
      this.#pending.delete(field);
    }
    this.#warnDropped(parked.length);
    await this.#options.subscriber.close();
  }

  /** Closes the subscriber connection immediately. */
  destroy(): void {
    this.#isStopped = true;
    for (const copy of this.#pending.values()) clearTimeout(copy.timer);
    this.#options.subscriber.destroy();
  }

  /** Discards broadcasts whose tasks will not run, and logs a warning. */
  drop(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) this.#pending.delete(delivery.release());
    this.#warnDropped(deliveries.length);
  }

  isOwn(delivery: Delivery): boolean {
    return delivery.instance === this.instance;
  }

  /**
   * Returns true if this worker consumes `queue` and the queue has only fanout bindings. Every message in its list is
   * then a broadcast.
   */
  has(queue: string): boolean {
    return this.#names.has(queue);
  }

  /**
   * Delivers a broadcast that was found in its queue's list. Redelivered messages are skipped: they are copies that a
   * Python worker restored, and this worker has already received its own copy.
   */
  adopt(queue: string, raw: string): void {
    if (isRedelivered(raw)) {
      this.#options.logger.debug(`Dropped a broadcast in queue "${queue}" that another worker had restored`);
      return;
    }
    this.#deliver(queue, raw);
  }

  ack(field: string): Promise<boolean> {
    return Promise.resolve(this.#pending.delete(field));
  }

  requeue(field: string, crashes?: Crashes): Promise<boolean> {
    const copy = this.#forget(field);
    if (copy === undefined) return Promise.resolve(false);
    // Redeliver in a later event loop iteration, so that a task that always requeues cannot starve other work.
    const again = markReturned(copy.raw, crashes);
    setImmediate(() => this.#deliver(copy.queue, again));
    return Promise.resolve(true);
  }

  park(field: string, _queue: string, etaSeconds: number): Promise<boolean> {
    const copy = this.#pending.get(field);
    if (copy === undefined || this.#isStopped) return Promise.resolve(false);
    const wait = Math.max(0, etaSeconds * 1000 - Date.now());
    copy.timer = setTimeout(() => {
      this.#pending.delete(field);
      this.#deliver(copy.queue, copy.raw);
    }, wait);
    return Promise.resolve(true);
  }

  async deadLetter(field: string, queue: string, reason: string): Promise<boolean> {
    const copy = this.#forget(field);
    if (copy === undefined) return false;
    await this.#storeDeadLetter(queue, asNew(copy.raw), reason);
    return true;
  }

  async deadLetterFailed(field: string | null, failed: FailedMessage): Promise<boolean> {
    if (field !== null && this.#forget(field) === undefined) return false;
    await this.#addToQuarantine(failedEntry({ ...failed, message: asNew(failed.message) }));
    return true;
  }

  #receive(queue: string, payload: Buffer): void {
    const { maxMessageBytes, logger } = this.#options;
    if (payload.length <= maxMessageBytes) {
      this.#deliver(queue, payload.toString());
      return;
    }
    const reason = `it has ${payload.length} bytes, more than celeriac_max_message_bytes (${maxMessageBytes})`;
    logger.critical(`Can't read a broadcast of queue "${queue}": ${reason}`);
    this.#storeDeadLetter(queue, payload, reason).catch((error: unknown) => {
      logger.error('Could not store the broadcast as a dead letter', { error });
    });
  }

  #deliver(queue: string, raw: string): void {
    if (this.#isStopped) {
      this.#warnDropped(1);
      return;
    }
    if (this.#pending.size >= MAX_PENDING) {
      this.#dropOverflow(queue);
      return;
    }
    this.#count += 1;
    const field = `${queue}#${this.#count}`;
    this.#pending.set(field, { queue, raw });
    this.#options.deliver([new Delivery(this, field, queue, raw)]);
  }

  #dropOverflow(queue: string): void {
    this.#dropped += 1;
    // Once the buffer is full, every further broadcast is dropped. To avoid flooding the log, report only the first
    // drop and then every thousandth.
    if (this.#dropped % 1000 !== 1) return;
    this.#options.logger.error(
      `${MAX_PENDING} broadcasts are waiting for a slot: new broadcasts of queue "${queue}" are dropped (${this.#dropped} so far). ` +
        'Raise the concurrency, or use a regular queue for messages that must not be lost',
    );
  }

  #forget(field: string): Copy | undefined {
    const copy = this.#pending.get(field);
    this.#pending.delete(field);
    return copy;
  }

  #storeDeadLetter(queue: string, message: string | Buffer, reason: string): Promise<void> {
    return this.#addToQuarantine(['queue', queue, 'reason', reason, 'message', message]);
  }

  async #addToQuarantine(entry: readonly (string | Buffer)[]): Promise<void> {
    const { redis, keys, quarantineMaxLength } = this.#options;
    const fields = [...entry, 'instance', this.instance];
    await DEAD_LETTER_BROADCAST.run(redis, keys, quarantineMaxLength, fields);
  }

  #warnDropped(count: number): void {
    if (count > 0)
      this.#options.logger.warn(
        `Dropped ${count} broadcast(s) that had not finished: broadcasts are not stored for redelivery`,
      );
  }
}

/** Returns true if the queue is bound to at least one fanout exchange. */
export function isBroadcastQueue(queue: QueueDeclaration): boolean {
  return queueBindings(queue).some(isFanout);
}

function isFanout({ exchangeType }: QueueBinding): boolean {
  return exchangeType === 'fanout';
}

function isGlob(pattern: string): boolean {
  return /[*?[\]\\]/.test(pattern);
}

/** Clears the redelivered flag of a dead letter, because `adopt` would drop the message when it is requeued. */
function asNew(raw: string): string {
  return isRedelivered(raw) ? setRedelivered(raw, false) : raw;
}

function isRedelivered(raw: string): boolean {
  try {
    const info = decodeEnvelope(raw).properties['delivery_info'];
    return typeof info === 'object' && info !== null && (info as Record<string, unknown>)['redelivered'] === true;
  } catch {
    // The message cannot be decoded. Treat it as not redelivered, so that it is passed to the worker, which reports the
    // decoding error.
    return false;
  }
}
