/**
 * Validates fetched messages and passes them to the worker. Also keeps this process's list of unacknowledged deliveries
 * in sync with Redis.
 *
 * The TAKE script moves messages into `unacked` without parsing them. It hides them with a far-future score, so that no
 * Python worker tries to restore a malformed one (lua/scores.lua). This class reveals the valid ones by giving them a
 * normal score, and turns the others into dead letters. See docs/contributing/adr/0012-validation-in-the-worker.md.
 */
import type { Logger } from '../../log.ts';
import { printable } from '../../log/celery-log-lines.ts';
import { unwrapEntry } from '../../protocol/redelivery.ts';
import {
  envelopeFromTail,
  requireParsable,
  validateEnvelope,
  type ValidMessage,
} from '../../protocol/validate-envelope.ts';
import { TooLargeError, UnsupportedValueError } from '../../protocol/values/unsupported-value.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { repeatable } from '../base/once.ts';
import type { RevokeFeed } from '../control/revoke-feed.ts';
import { Delivery } from '../holding/delivery.ts';
import { InFlight } from '../holding/in-flight.ts';
import { splitPosition } from '../holding/position.ts';
import { READ_ENTRIES, REVEAL } from '../holding/scripts.ts';
import type { Unacked } from '../holding/unacked.ts';
import { MAX_CHUNK, MAX_CHUNK_BYTES } from './demand.ts';
import type { Numbering } from './numbering.ts';
import { READ_TAIL } from './scripts.ts';

export interface IntakeOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly maxMessageBytes: number;
  /** See `ChannelOptions`. */
  readonly maxParsableBytes?: number;
  /** See `ChannelOptions`. */
  readonly refuse?: (delivery: Delivery, error: Error) => void;
  /** Set if the worker has tasks whose messages need a position. */
  readonly numbering?: Numbering | undefined;
  readonly revokes?: RevokeFeed;
  /** Receives every chunk; must not throw. */
  readonly deliver: (deliveries: Delivery[]) => void;
  /** Called with the messages that other workers requeued while they considered this worker dead. */
  readonly onLost: (fields: readonly string[]) => void;
}

/** A message that this worker has moved into `unacked`, but has not passed on for execution yet. */
export interface Fetched {
  readonly field: string;
  readonly queue: string;
  /**
   * The bytes of a message from a queue, or only their number if that exceeds the size limit. A string for a message
   * that waited for an ETA or a limit, whose size and encoding were checked before.
   */
  readonly message: Buffer | number | string;
  readonly permit?: string | null;
  /** See `Delivery.leftAt`. */
  readonly leftAt?: number | undefined;
  readonly behind?: Delivery['behind'];
  /** See `Delivery.hadTurn`. */
  readonly hadTurn?: boolean;
}

export class Intake {
  readonly inFlight = new InFlight();
  /**
   * This process's messages in `unacked`. The object is replaced when the process registers again under a new id, so
   * read it before a Redis call and pass that same value to `accept`.
   */
  unacked: Unacked;
  readonly #options: IntakeOptions;

  constructor(options: IntakeOptions, unacked: Unacked) {
    this.#options = options;
    this.unacked = unacked;
  }

  /** Runs a command that takes messages. Each must pass here, or call `readRevokes`: see {@link RevokeFeed.taking}. */
  taking<T>(take: () => Promise<T>, redis?: RedisPort): Promise<T> {
    return this.#options.revokes?.taking(take, redis) ?? take();
  }

  /** Replaces `taking` for a command that is expected to find nothing. Call it if one has taken a message after all. */
  async readRevokes(): Promise<void> {
    await this.#options.revokes?.catchUp();
  }

  /** Parses and validates a message. Returns the error if it is invalid. */
  validate(message: Fetched['message']): ValidMessage | Error {
    const { maxMessageBytes } = this.#options;
    if (typeof message === 'number' || (typeof message !== 'string' && message.length > maxMessageBytes)) {
      const limit = `celeriac_max_message_bytes (${maxMessageBytes})`;
      return new TooLargeError(`the message has ${sizeOf(message)} bytes, over ${limit}`);
    }
    try {
      if (typeof message !== 'string') requireParsable(message.length, this.#options.maxParsableBytes);
      return validateEnvelope(message);
    } catch (error) {
      return error as Error;
    }
  }

  /**
   * Delivers the valid messages of a chunk, and turns the others into dead letters.
   *
   * @param state - `hidden` if the messages may still have the far-future score that keeps Python workers from
   * restoring them before validation. For messages that waited for an ETA or a limit, `due` if the wait is over and
   * `early` if it is not.
   */
  async accept(unacked: Unacked, chunk: readonly Fetched[], state: 'hidden' | 'due' | 'early'): Promise<void> {
    const deliveries: Delivery[] = [];
    const rewritten = new Set<Delivery>();
    const rejections: Promise<void>[] = [];
    for (const fetched of chunk) {
      const { position, message } =
        typeof fetched.message === 'number' ? { ...fetched, position: null } : splitPosition(fetched.message);
      const valid = this.validate(message);
      if (valid instanceof Error) {
        rejections.push(this.#reject(unacked, { ...fetched, message }, position, valid));
        continue;
      }
      const delivery = new Delivery(unacked, fetched.field, fetched.queue, valid.raw, valid.envelope, state === 'due');
      delivery.permit = fetched.permit ?? null;
      delivery.leftAt = fetched.leftAt ?? null;
      delivery.behind = fetched.behind;
      delivery.hadTurn = fetched.hadTurn ?? false;
      this.#setPosition(delivery, position);
      deliveries.push(delivery);
      if (valid.isRewritten) rewritten.add(delivery);
    }
    // Validation repaired some messages (for example, by adding missing headers), but `unacked` still has the
    // originals. Write the repaired versions there before delivering. The worker may leave a message in `unacked` to
    // wait for an ETA or a limit, and a Python worker would fail when it tried to restore the malformed original.
    if (rewritten.size > 0) await unacked.reveal(deliveries, rewritten);
    if (state === 'hidden' && rewritten.size === 0) this.#deliverAndReveal(unacked, deliveries);
    else this.#deliver(deliveries);
    if (rejections.length > 0) await Promise.all(rejections);
  }

  /**
   * Compares the messages that this process is handling with those that Redis lists as its own. Reports those missing
   * in Redis as lost, and delivers those that this process never received. The latter happens when a TAKE reply is lost
   * with the connection. Those messages would otherwise stay in `unacked` until the process exits.
   *
   * @param hadTurn - true if the lost reply came from the wait lists
   * @param received - messages that the caller has received and will deliver itself
   */
  async reconcile(hadTurn: boolean, received: readonly Fetched[] = []): Promise<void> {
    const { redis, keys, logger, onLost } = this.#options;
    const { unacked } = this;
    // Preload REVEAL, the script that lets Python workers restore our messages, by running it with no messages. It is
    // called just before tasks start. If such a call failed with NOSCRIPT while a task blocks the event loop, it could
    // not be resent, and the messages would stay hidden from Python for that time.
    await REVEAL.run(redis, repeatable(keys), keys, unacked.instance, []);
    const fields = (await redis.command('ZRANGE', keys.held(unacked.instance), 0, -1)) as string[];
    const { lost, unknown: untracked } = this.inFlight.compare(unacked.instance, fields);
    const receivedFields = new Set(received.map(({ field }) => field));
    const unknown = untracked.filter((field) => !receivedFields.has(field));
    if (lost.length > 0) onLost(lost);
    while (unknown.length > 0) {
      const entries = await this.taking(() =>
        READ_ENTRIES.run(redis, keys, MAX_CHUNK_BYTES, unknown.slice(0, MAX_CHUNK)),
      );
      const chunk = unknown.splice(0, entries.length).flatMap((field, i) => {
        const entry = entries[i] ?? null;
        if (entry === null) return [];
        const { raw, queue } = unwrapEntry(entry.toString('latin1'), true);
        return [{ field, queue, message: Buffer.from(raw, 'latin1'), hadTurn }];
      });
      logger.info(`Adopted ${chunk.length} message(s) taken just before the connection was lost`);
      await this.accept(unacked, chunk, 'hidden');
    }
  }

  #setPosition(delivery: Delivery, position: number | null): void {
    if (position === null) return;
    delivery.position = position;
    if (delivery.permit === null) this.#options.numbering?.track(delivery);
  }

  #deliver(deliveries: Delivery[]): void {
    for (const delivery of deliveries) this.inFlight.add(delivery);
    if (deliveries.length > 0) this.#options.deliver(deliveries);
  }

  /**
   * Delivers the messages, and then gives them a normal score in `unacked_index`, so that Python workers can restore
   * them. This order saves the update for messages that the worker acknowledges or delays immediately.
   */
  #deliverAndReveal(unacked: Unacked, deliveries: Delivery[]): void {
    const sent = Promise.withResolvers<true>();
    for (const delivery of deliveries) delivery.revealing = sent.promise;
    this.#deliver(deliveries);
    const kept = deliveries.filter(({ isSettled }) => !isSettled);
    if (kept.length > 0) {
      unacked.reveal(kept).catch((error: unknown) => {
        this.#options.logger.warn(`${kept.length} message(s) stay hidden from Python workers`, { error });
      });
    }
    for (const delivery of deliveries) delivery.revealing = undefined;
    sent.resolve(true);
  }

  /** Waits only for the end of a message that is too large, so that a slow result backend cannot stop the fetching. */
  async #reject(
    unacked: Unacked,
    { field, queue, message }: Fetched,
    position: number | null,
    error: Error,
  ): Promise<void> {
    const { redis, logger, keys, refuse } = this.#options;
    const { message: reason } = error;
    logger.critical(
      `Can't decode message of queue "${queue}": ${printable(reason)}. Its ${sizeOf(message)} bytes are kept in ${keys.quarantine}`,
    );
    // Register the invalid message as in flight until it has been moved from `unacked` to the dead letters. Otherwise
    // `reconcile` could find it in Redis, conclude that this process never received it, and process it a second time.
    const delivery = new Delivery(unacked, field, queue, '');
    this.#setPosition(delivery, position);
    this.inFlight.add(delivery);
    if (refuse !== undefined && (error instanceof TooLargeError || error instanceof UnsupportedValueError)) {
      const envelope = await unacked
        .retry(READ_TAIL.name, () => READ_TAIL.run(redis, keys, field, queue))
        .then((tail) => tail && envelopeFromTail(tail.bodyEnd, tail.rest))
        .catch(() => null);
      if (envelope !== null) {
        delivery.replaceMessage('', envelope);
        refuse(delivery, new TooLargeError(reason));
        return;
      }
    }
    delivery
      .deadLetter(reason)
      .catch((cause: unknown) => logger.error('Could not store a dead letter', { error: cause }));
  }
}

export function sizeOf(message: Fetched['message']): number {
  return typeof message === 'number' ? message : Buffer.byteLength(message);
}
