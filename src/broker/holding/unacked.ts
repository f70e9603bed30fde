/**
 * Acknowledges, requeues, parks (stores until the ETA) or dead-letters one worker process's messages in kombu's
 * `unacked` hash. Each operation checks ownership first (lua/fence.lua), and resolves to false if another worker has
 * taken the message over. Acks made in the same event loop iteration are combined into one round trip, as are parks.
 */
import { markReturned, type Crashes } from '../../protocol/crashes.ts';
import { entryText, markRedelivered } from '../../protocol/redelivery.ts';
import type { TypedScript } from '../../redis/scripting/script.ts';
import { Chunker } from '../../util/async/chunker.ts';
import type { FailedMessage, Holder, RunRecord, Suspension } from '../base/holder.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { CallId } from '../base/once.ts';
import { IdempotentCalls, type IdempotentCallsOptions } from './idempotent-calls.ts';
import { ParkedBodies } from './parked-bodies.ts';
import { toFirstList, unmarked, type EntryReader, type Rewrite } from './entries.ts';
import {
  ACK,
  CLAIM,
  DEAD_LETTER_FAILED,
  PARK,
  REQUEUE,
  REVEAL,
  DEAD_LETTER,
  SUSPEND,
  UNDO_ACK,
  type InboxMessage,
  type ParkRequest,
  type RequeueRequest,
  type SuspendRequest,
  type ValidatedHold,
} from './scripts.ts';

export interface UnackedOptions extends IdempotentCallsOptions {
  readonly entries: EntryReader;
  /** Approximate maximum length of the dead letter stream. */
  readonly quarantineMaxLength: number;
  /**
   * Called when Redis has replied to an ack, requeue, park or dead letter call. `wasOurs` is false if this worker no
   * longer owned the message.
   */
  readonly onEnded: (field: string, wasOurs: boolean) => void;
  /**
   * Called whenever Redis has confirmed, or failed, a call that stores an ETA message until it is due. Fetching pauses
   * while too many such calls are pending, so it may now be able to resume.
   */
  readonly onParked: () => void;
}

/**
 * Maximum number of fields per script call. More would block Redis for too long, and approach the limit of Lua's
 * `unpack`.
 */
const MAX_CHUNK = 500;
const MAX_CHUNK_CHARACTERS = 4_194_304;

/** The name is '' if the message becomes no run record. */
type Ack = readonly [field: string, recordName: string];

export class Unacked implements Holder {
  readonly instance: string;
  readonly #options: UnackedOptions;
  readonly bodies = new ParkedBodies();
  readonly #calls: IdempotentCalls;
  readonly #acks = new Chunker({ maxItems: MAX_CHUNK, run: (acks: Ack[]) => this.#ackAll(acks) });
  readonly #parkings = new Chunker({ maxItems: MAX_CHUNK, run: (parkings: ParkRequest[]) => this.#parkAll(parkings) });
  readonly #suspensions = new Chunker({
    maxItems: MAX_CHUNK,
    maxBytes: MAX_CHUNK_CHARACTERS,
    weigh: ({ size }: SuspendRequest & { readonly size: number }) => size,
    run: (suspensions) => this.#suspendAll(suspensions),
  });
  #lastAck = Promise.resolve(true);
  #parking = 0;
  #claimed = 0;

  constructor(options: UnackedOptions) {
    this.instance = options.instance;
    this.#options = options;
    this.#calls = new IdempotentCalls(options);
  }

  /** Number of ETA messages that were passed to `park`, and that Redis has not confirmed yet. */
  get parking(): number {
    return this.#parking;
  }

  /**
   * Replaces the far-future score that newly fetched messages have in `unacked_index` with the current time, so that
   * Python workers can restore them if this worker dies. Also stores the repaired text of the messages in `rewritten`.
   */
  reveal(holds: readonly ValidatedHold[], rewritten?: ReadonlySet<ValidatedHold>): Promise<void> {
    return this.#calls.run(REVEAL, this.instance, holds, rewritten);
  }

  /** Acknowledges a message by deleting it from `unacked`. */
  ack(field: string, recordName = ''): Promise<boolean> {
    return (this.#lastAck = this.#acks.add([field, recordName]));
  }

  /** Resolves when the latest ack so far has succeeded or failed. */
  afterLastAck(): Promise<unknown> {
    return this.#lastAck.catch(() => undefined);
  }

  async #ackAll(acks: Ack[]): Promise<boolean[]> {
    const fields = acks.map(([field]) => field);
    const names = acks.some(([, name]) => name !== '') ? acks.map(([, name]) => name) : undefined;
    return this.#ended(fields, await this.#calls.run(ACK, this.instance, fields, names));
  }

  /**
   * Leaves the message in `unacked`, owned by no worker, until `etaSeconds` (a Unix time). Any celeriac worker of
   * `queue` can then take it.
   */
  async park(field: string, queue: string, etaSeconds: number, suspension?: Suspension): Promise<boolean> {
    this.#parking += 1;
    try {
      return await (suspension
        ? this.#suspend({ field, queue, etaSeconds }, suspension)
        : this.#parkings.add({ field, queue, etaSeconds }));
    } finally {
      this.#parking -= 1;
      this.#options.onParked();
    }
  }

  #suspend(parking: ParkRequest, { message, isAcknowledged, ...rest }: Suspension): Promise<boolean> {
    const whole = entryText(message, parking.queue);
    const headers = this.bodies.keep(whole);
    const form = isAcknowledged === true ? 'new' : headers === undefined ? 'whole' : 'headers';
    const entry = form === 'headers' ? (headers as string) : whole;
    return this.#suspensions.add({ ...parking, ...rest, entry, form, size: whole.length });
  }

  async #parkAll(parkings: ParkRequest[]): Promise<boolean[]> {
    const fields = parkings.map(({ field }) => field);
    return this.#ended(fields, await this.#calls.run(PARK, this.instance, parkings));
  }

  async #suspendAll(suspensions: SuspendRequest[]): Promise<boolean[]> {
    const refused = new Set(await this.#calls.run(SUSPEND, this.instance, suspensions));
    return suspensions.map(({ field, form }, i) => {
      if (form !== 'new') this.#options.onEnded(field, !refused.has(i));
      return !refused.has(i);
    });
  }

  /** Moves the message, unchanged, to the dead letter stream. */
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

  /** Stores the dead letter of a failed task. @param field - null if the message was already acknowledged */
  async deadLetterFailed(field: string | null, failed: FailedMessage): Promise<boolean> {
    const { quarantineMaxLength, onEnded } = this.#options;
    const { wasOurs } = await this.#calls.run(DEAD_LETTER_FAILED, this.instance, quarantineMaxLength, field, failed);
    if (field !== null) onEnded(field, wasOurs);
    return wasOurs;
  }

  /** Requeues one message at the back of its queue, marked as redelivered. */
  async requeue(field: string, crashes?: Crashes): Promise<boolean> {
    const wasOurs = (await this.#requeue([field], 'back', (raw) => markReturned(raw, crashes))) === 1;
    this.#options.onEnded(field, wasOurs);
    return wasOurs;
  }

  /**
   * Requeues messages at the front of their queues, so that the first of `fields` is consumed first.
   *
   * @returns the number requeued, which excludes messages that this instance no longer owned
   */
  async requeueFront(fields: readonly string[], rewrite: Rewrite = markRedelivered): Promise<number> {
    let count = 0;
    for (let end = fields.length; end > 0; end -= MAX_CHUNK) {
      const chunk = fields.slice(Math.max(0, end - MAX_CHUNK), end).reverse();
      count += await this.#requeue(chunk, 'front', rewrite);
    }
    return count;
  }

  /** Requeues messages at the back of their queues, in order, without marking them as redelivered. */
  async requeueBack(fields: readonly string[]): Promise<void> {
    for (let start = 0; start < fields.length; start += MAX_CHUNK)
      await this.#requeue(fields.slice(start, start + MAX_CHUNK), 'back', unmarked);
  }

  /** Requeues an already acknowledged message at the front of a list, and deletes its run record. */
  undoAck(list: string, raw: string, record: RunRecord | undefined): Promise<void> {
    return this.#calls.run(UNDO_ACK, this.instance, list, markRedelivered(raw), record);
  }

  /**
   * Removes messages from the inboxes, this worker's private lists where BLMOVE put them. Messages that are already
   * acknowledged are deleted, and the others move into `unacked`.
   *
   * @param lists - full keys of the consumed lists
   * @returns each message's field (null if it was no longer in the inbox), and whether `lists` contain more messages
   * @throws RedisReplyError if other workers have declared this worker dead. Nothing is moved in that case.
   */
  async claim(
    messages: readonly InboxMessage[],
    lists: readonly string[],
  ): Promise<{ fields: (string | null)[]; hasMore: boolean }> {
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
    return { fields, hasMore: queued > 0 };
  }

  /** Resolves when Redis has replied to all pending ack and park calls. */
  async idle(): Promise<void> {
    await this.#acks.idle();
    await this.#parkings.idle();
    await this.#suspensions.idle();
  }

  /** Reads messages for requeuing, in chunks that are not empty and fit into one call. */
  async *read(fields: readonly string[], rewrite: Rewrite): AsyncGenerator<RequeueRequest['messages']> {
    for (let start = 0; start < fields.length;) {
      const chunk = fields.slice(start, start + MAX_CHUNK);
      const { restorable, rest } = await this.#calls.retry('read', () => this.#options.entries.read(chunk, rewrite));
      start += chunk.length - rest.length;
      const messages = toFirstList(restorable);
      if (messages.length > 0) yield messages;
    }
  }

  /** Runs a script on this instance's messages exactly once, and retries until Redis replies. */
  run<Input extends readonly unknown[], Output>(
    script: TypedScript<[CallId, BrokerKeys, string, ...Input], Output>,
    ...input: Input
  ): Promise<Output> {
    return this.#calls.run<[string, ...Input], Output>(script, this.instance, ...input);
  }

  /** Runs a call that is safe to repeat, and retries until Redis replies. */
  retry<T>(label: string, call: () => Promise<T>): Promise<T> {
    return this.#calls.retry(label, call);
  }

  async #requeue(fields: readonly string[], to: 'front' | 'back', rewrite: Rewrite): Promise<number> {
    const owner = this.#options.keys.held(this.instance);
    let count = 0;
    for await (const messages of this.read(fields, rewrite))
      count += (await this.#calls.run(REQUEUE, { owner, to, messages })).count;
    return count;
  }

  /**
   * Calls `onEnded` for each field, and returns whether this worker still owned each message.
   * @param lost - indexes into `fields` of the messages that it no longer owned
   */
  #ended(fields: readonly string[], lost: readonly number[]): boolean[] {
    return fields.map((field, i) => {
      const wasOurs = !lost.includes(i);
      this.#options.onEnded(field, wasOurs);
      return wasOurs;
    });
  }
}
