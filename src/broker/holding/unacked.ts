/**
 * The holds of one instance in kombu's `unacked`, and the ways to end them. Each passes the fence (lua/fence.lua) and resolves
 * to false if the lease was lost. Acknowledgements made in one turn of the event loop share a round trip, and so do parkings.
 */
import type { Logger } from '../../log.ts';
import { markReturned, type Crashes } from '../../protocol/crashes.ts';
import { markRedelivered } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { Batcher } from '../../util/async/batcher.ts';
import type { FailedMessage, Holder } from '../base/holder.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { AnsweredCalls } from './idempotent-calls.ts';
import { toFirstList, unmarked, type EntryReader, type Rewrite } from './entries.ts';
import {
  ACK,
  CLAIM,
  KEEP_FAILED,
  PARK,
  PUT_BACK,
  DEAD_LETTER,
  TAKE_BACK,
  type InboxMessage,
  type Parking,
} from './scripts.ts';

export interface UnackedOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly entries: EntryReader;
  readonly logger: Logger;
  readonly instance: string;
  /** Stops the retries of unanswered calls; recovery by another member takes over. */
  readonly closed: AbortSignal;
  /** Approximate length of the stream of dead letters. */
  readonly quarantineMaxLength: number;
  /** Redis has answered the call that ended a hold; `wasOurs` is false if the lease had been lost. */
  readonly onEnded: (field: string, wasOurs: boolean) => void;
  /** `parking` has gone down. */
  readonly onParked: () => void;
}

/** Fields in one call. More would block Redis for too long, and approach the number of values that Lua can unpack. */
const MAX_BATCH = 500;

export class Unacked implements Holder {
  readonly instance: string;
  readonly #options: UnackedOptions;
  readonly #calls: AnsweredCalls;
  readonly #acks = new Batcher({ maxItems: MAX_BATCH, run: (fields: string[]) => this.#ackAll(fields) });
  readonly #parkings = new Batcher({ maxItems: MAX_BATCH, run: (parkings: Parking[]) => this.#parkAll(parkings) });
  #parking = 0;
  #claimed = 0;

  constructor(options: UnackedOptions) {
    this.instance = options.instance;
    this.#options = options;
    this.#calls = new AnsweredCalls(options);
  }

  /** How many messages are being parked. */
  get parking(): number {
    return this.#parking;
  }

  /** Ends the hold and deletes the message. */
  ack(field: string): Promise<boolean> {
    return this.#acks.add(field);
  }

  async #ackAll(fields: string[]): Promise<boolean[]> {
    return this.#ended(fields, await this.#calls.run(ACK, this.instance, fields));
  }

  /** Parks the message for `queue` until `etaSeconds`, a Unix time. */
  async park(field: string, queue: string, etaSeconds: number): Promise<boolean> {
    this.#parking += 1;
    try {
      return await this.#parkings.add({ field, queue, etaSeconds });
    } finally {
      this.#parking -= 1;
      this.#options.onParked();
    }
  }

  async #parkAll(parkings: Parking[]): Promise<boolean[]> {
    const fields = parkings.map(({ field }) => field);
    return this.#ended(fields, await this.#calls.run(PARK, this.instance, parkings));
  }

  /** Makes the message a dead letter, with its bytes unchanged. */
  async deadLetter(field: string, queue: string, reason: string): Promise<boolean> {
    const { quarantineMaxLength, onEnded } = this.#options;
    const { wasOurs } = await this.#calls.run(DEAD_LETTER, this.instance, quarantineMaxLength, {
      field,
      queue,
      reason,
    });
    onEnded(field, wasOurs);
    return wasOurs;
  }

  /** Stores the dead letter of a failed task. @param field - null if its message was acknowledged already */
  async keepFailed(field: string | null, failed: FailedMessage): Promise<boolean> {
    const { quarantineMaxLength, onEnded } = this.#options;
    const { wasOurs } = await this.#calls.run(KEEP_FAILED, this.instance, quarantineMaxLength, field, failed);
    if (field !== null) onEnded(field, wasOurs);
    return wasOurs;
  }

  /** Puts one message at the back of its queue, marked as redelivered. */
  async requeue(field: string, crashes?: Crashes): Promise<boolean> {
    const wasOurs = (await this.#return([field], 'back', (raw) => markReturned(raw, crashes))) === 1;
    this.#options.onEnded(field, wasOurs);
    return wasOurs;
  }

  /**
   * Puts messages back at the front of their queues, so that the first of `fields` is consumed first.
   *
   * @param redelivered - whether to mark them as such
   * @returns how many were still ours
   */
  async putBack(fields: readonly string[], redelivered = true): Promise<number> {
    let count = 0;
    for (let end = fields.length; end > 0; end -= MAX_BATCH) {
      const batch = fields.slice(Math.max(0, end - MAX_BATCH), end).reverse();
      count += await this.#return(batch, 'front', redelivered ? markRedelivered : unmarked);
    }
    return count;
  }

  /** Puts messages at the back of their queues, in this order and not marked as redelivered. */
  async putLast(fields: readonly string[]): Promise<void> {
    for (let start = 0; start < fields.length; start += MAX_BATCH)
      await this.#return(fields.slice(start, start + MAX_BATCH), 'back', unmarked);
  }

  /** Puts an acknowledged message back at the front of a list. */
  takeBack(list: string, raw: string): Promise<void> {
    return this.#calls.run(TAKE_BACK, this.instance, list, markRedelivered(raw));
  }

  /**
   * Takes messages out of their inboxes: deletes those that are acknowledged already, and holds the others.
   *
   * @param lists - full keys of the lists that are consumed
   * @returns the field of each message, or null if it was gone; and whether messages wait in `lists`
   * @throws RedisReplyError if other members have recovered this instance; then nothing was taken.
   */
  async claim(
    messages: readonly InboxMessage[],
    lists: readonly string[],
  ): Promise<{ fields: (string | null)[]; isMore: boolean }> {
    const claims = messages.map((message) => ({
      ...message,
      spare: `${message.tag}:${this.instance}:${(this.#claimed += 1)}`,
    }));
    const { outcomes, queued } = await this.#calls.run(CLAIM, this.instance, claims, lists);
    const fields = claims.map(({ tag, spare, isAcknowledged }, i) => {
      const isOurs = outcomes[i] !== 'gone';
      if (isAcknowledged) this.#options.onEnded(tag, isOurs);
      return isOurs ? (outcomes[i] === 'spare' ? spare : tag) : null;
    });
    return { fields, isMore: queued > 0 };
  }

  /** Resolves when Redis has answered every acknowledgement and parking so far. */
  async idle(): Promise<void> {
    await this.#acks.idle();
    await this.#parkings.idle();
  }

  async #return(fields: readonly string[], to: 'front' | 'back', rewrite: Rewrite): Promise<number> {
    const { keys, entries } = this.#options;
    const owner = keys.held(this.instance);
    let count = 0;
    for (let left = fields; left.length > 0;) {
      const { restorable, rest } = await this.#calls.persist('read', () => entries.read(left, rewrite));
      left = rest;
      const messages = toFirstList(restorable);
      if (messages.length > 0) count += (await this.#calls.run(PUT_BACK, { owner, to, messages })).count;
    }
    return count;
  }

  /** @param lost - indexes into `fields`. @returns for each field whether it was ours */
  #ended(fields: readonly string[], lost: readonly number[]): boolean[] {
    return fields.map((field, i) => {
      const wasOurs = !lost.includes(i);
      this.#options.onEnded(field, wasOurs);
      return wasOurs;
    });
  }
}
