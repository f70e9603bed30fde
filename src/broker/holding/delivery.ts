/** A message that this process has taken from the broker. Counterpart: kombu's Message (message.py, 5.6). */
import { IllegalStateError } from '../../errors.ts';
import type { Crashes } from '../../protocol/crashes.ts';
import { decodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { FailedMessage, Holder, RunRecord, Suspension } from '../base/holder.ts';
import { Claim } from './claim.ts';
import { isDueBy, withPosition } from './position.ts';
import type { Unacked } from './unacked.ts';

const notOwned = (): Promise<boolean> => Promise.resolve(false);

/** Operations that do nothing, for a delivery whose message this process has since received again. */
const SUPERSEDED: Holder = {
  instance: '',
  ack: notOwned,
  requeue: notOwned,
  park: notOwned,
  deadLetter: notOwned,
  deadLetterFailed: notOwned,
};

/** Identifies a queued message, and says how far from the front of its list it was last seen. */
export interface Anchor {
  readonly digest: string;
  readonly depth: number;
}

let lastSerial = 0;

type Settlement = 'acknowledged' | 'requeued' | 'parked' | 'quarantined' | 'kept as failed' | 'put back';

/**
 * A received message. Finish it by calling exactly one of ack, requeue, park, deadLetter, deadLetterFailed and release.
 * If the call resolves to false, another worker has taken the message over and nothing was changed.
 */
export class Delivery {
  readonly queue: string;
  readonly contentType: Envelope['contentType'] | undefined;
  /** Numbers the deliveries of this process in the order in which they were taken. */
  readonly serial = (lastSerial += 1);
  /** The last message that the fetch skipped before it took this one. */
  behind: Anchor | undefined;
  /** The envelope as received, not decoded, and without its position. */
  raw: string;
  /** True if the message waited in Redis and is now due by the Redis clock, regardless of the local clock. */
  readonly isDue: boolean;
  /**
   * When the message first left its list, in microseconds of Redis' clock. A redelivered message keeps its own. Null
   * unless the task has `keepOrder` or `unique`. With `keepOrder`, a later ETA is the position instead
   * (fetching/numbering.ts).
   */
  position: number | null = null;
  /** When the message left its list, if its ETA has just become its position. Redis does not store this. */
  leftAt: number | null = null;
  /** True if a wait list has handed out the message in a reply that was lost. It then returns to the front of that list. */
  hadTurn = false;
  /** True once this process has learned that another one requeued the message. */
  isTakenOver = false;
  /** The result of `ack`, once that was called. */
  acknowledged: Promise<boolean> | undefined;
  /** Set while Redis keeps the acknowledged message, so that its run fails if this process dies. */
  record: RunRecord | undefined;
  /** Set while Redis may record the message as unsorted. Deletes that record. */
  onSorted: (() => void) | undefined;
  /**
   * Identifies the task's share of its concurrency or rate limit, to be released when the task finishes. '' if there is
   * nothing to release, and null if the task has not passed a limit check.
   */
  permit: string | null = null;
  /**
   * True while Redis is checking this message against its concurrency or rate limit. The check may already have taken
   * the message from this worker, to make it wait.
   */
  isCheckingLimit = false;
  /**
   * Set while the message's far-future score in `unacked_index` keeps Python workers from restoring it. Resolves once
   * the call that gives it a normal score has been sent.
   */
  revealing: Promise<true> | undefined;
  /**
   * The object that acknowledges or requeues this message in Redis: normally `Unacked`. For a message that came from a
   * blocking pop it is a `Claim`, which first waits until the message has been moved into `unacked`.
   */
  #holder: Unacked | Holder;
  readonly #claim: Claim | undefined;
  readonly #field: string;
  #envelope: Envelope | undefined;
  #settled: Settlement | undefined;

  /** @param envelope - the result of validating `raw`. Omitted for a broadcast, which never enters `unacked`. */
  constructor(holder: Holder, field: string, queue: string, raw: string, envelope?: Envelope, isDue = false) {
    this.#holder = holder;
    this.#claim = holder instanceof Claim ? holder : undefined;
    this.#field = field;
    this.queue = queue;
    this.raw = raw;
    this.#envelope = envelope;
    this.contentType = envelope?.contentType;
    this.isDue = isDue;
  }

  /**
   * The message's field in `unacked`: the delivery tag, or a generated name if the tag was in use. Final once
   * `whenHeld` resolves.
   */
  get field(): string {
    return this.#claim?.field ?? this.#field;
  }

  /** The envelope with its position, for code that writes it back to Redis. */
  get stored(): string {
    return withPosition(this.raw, this.position);
  }

  get instance(): string {
    return this.#holder.instance;
  }

  /** True if the message arrived through a blocking pop, which means that it spent no time in its queue. */
  get arrivedWhileIdle(): boolean {
    return this.#claim !== undefined;
  }

  /**
   * True until Redis confirms that the message is in `unacked`. The methods of this class wait for that automatically.
   * Other code that runs scripts on the entry must await `whenHeld`.
   */
  get isArriving(): boolean {
    return this.#claim?.hasReply === false;
  }

  get isSettled(): boolean {
    return this.#settled !== undefined;
  }

  /**
   * True if the message will not be delivered again: it was acknowledged or dead-lettered, rather than requeued or
   * stored until its ETA.
   */
  get isGone(): boolean {
    return this.#settled === 'acknowledged' || this.#settled === 'quarantined' || this.#settled === 'kept as failed';
  }

  /** Returns the decoded envelope. @throws DecodeError if the message is malformed */
  decode(): Envelope {
    return this.#envelope ?? decodeEnvelope(this.raw);
  }

  /** Frees the decoded envelope, which is about as large as `raw`. Each later `decode` parses the message again. */
  dropEnvelope(): void {
    this.#envelope = undefined;
  }

  /** Sets the message, as after a later debounced call has overwritten it in Redis. */
  replaceMessage(raw: string, envelope: Envelope): void {
    this.raw = raw;
    this.#envelope = envelope;
  }

  /** Resolves to true once the message is in `unacked`, or to false if another worker requeued it first. */
  whenHeld(): Promise<boolean> {
    return this.#claim?.whenReplied ?? Promise.resolve(true);
  }

  /**
   * Resolves once the call that lets Python workers restore this message after a crash has been sent to Redis. A task
   * with `acks_late` must not start earlier, because it could block the event loop and delay that call.
   */
  whenHoldSent(): true | Promise<true> {
    return this.#claim?.whenSent ?? this.revealing ?? true;
  }

  /**
   * Declares that the message will not join the wait list of a `keepOrder` limit now, so later tasks need not wait for
   * it. Finishing the delivery does this too, with two exceptions. A message that `release` returns to the front of its
   * list is still the next one, and one that is parked until its position will be the next one then.
   */
  markSorted(): void {
    this.onSorted?.();
    this.onSorted = undefined;
  }

  /** @param recordName - keeps the message as the run record of this name */
  ack(recordName?: string): Promise<boolean> {
    this.#settle('acknowledged');
    if (recordName !== undefined) this.record = { instance: this.instance, name: recordName };
    return (this.acknowledged = this.#holder.ack(this.field, recordName));
  }

  /** Requeues the message. @param crashes - the new crash history to store in the message. @defaultValue unchanged */
  requeue(crashes?: Crashes): Promise<boolean> {
    this.#settle('requeued');
    return this.#holder.requeue(this.field, crashes);
  }

  /** @param suspension - replaces the message. It is parked even if this one was acknowledged early. */
  park(etaSeconds: number, suspension?: Suspension): Promise<boolean> {
    const isAcknowledged = suspension !== undefined && this.#settled === 'acknowledged';
    if (suspension === undefined && isDueBy(etaSeconds, this.position)) this.onSorted = undefined;
    if (isAcknowledged) this.#settled = 'parked';
    else this.#settle('parked');
    return this.#holder.park(this.field, this.queue, etaSeconds, suspension && { ...suspension, isAcknowledged });
  }

  /** Moves the message, unchanged, to the dead letter stream. */
  deadLetter(reason: string): Promise<boolean> {
    this.#settle('quarantined');
    return this.#holder.deadLetter(this.field, this.queue, reason);
  }

  /** Stores the dead letter of a task that failed permanently, even if its message was acknowledged early. */
  deadLetterFailed(failed: FailedMessage): Promise<boolean> {
    if (this.#settled === 'acknowledged') return this.#holder.deadLetterFailed(null, failed);
    this.#settle('kept as failed');
    return this.#holder.deadLetterFailed(this.field, failed);
  }

  /**
   * Marks the delivery as finished without calling Redis, for callers that move the message themselves, as in a chunk
   * requeue. Returns its field in `unacked`.
   */
  release(): string {
    this.#settle('put back');
    return this.field;
  }

  /**
   * Marks an acknowledged delivery as requeued. Used when a task was acknowledged early but will not start after all.
   */
  undoAck(): void {
    if (this.#settled === 'acknowledged') this.#settled = 'put back';
  }

  /** Records that the message is gone already, because its sender has deleted it or another worker has acknowledged it. */
  markDeleted(): void {
    this.#settled = 'acknowledged';
  }

  /**
   * Turns `ack`, `requeue` and the like into no-ops. Used when another worker requeued the message and this process
   * fetched it again, because only the newer delivery may change the message in Redis.
   */
  supersede(): void {
    this.#holder = SUPERSEDED;
    this.isTakenOver = true;
  }

  #settle(how: Settlement): void {
    if (this.#settled !== undefined) {
      throw new IllegalStateError(
        `delivery ${this.field} of queue "${this.queue}" is already ${this.#settled}, it cannot be ${how}`,
      );
    }
    this.#settled = how;
    if (how !== 'put back') this.markSorted();
  }
}
