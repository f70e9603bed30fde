/** A message that this process has taken from the broker. Counterpart: kombu's Message (message.py, 5.6). */
import { IllegalStateError } from '../../errors.ts';
import type { Crashes } from '../../protocol/crashes.ts';
import { decodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import type { FailedMessage, Holder } from '../base/holder.ts';
import { Claim } from './claim.ts';
import type { Unacked } from './unacked.ts';

const notOwned = (): Promise<boolean> => Promise.resolve(false);

/** A no-op holder for a delivery that was superseded by a newer delivery of the same message. */
const SUPERSEDED: Holder = {
  instance: '',
  ack: notOwned,
  requeue: notOwned,
  park: notOwned,
  deadLetter: notOwned,
  deadLetterFailed: notOwned,
};

type Settlement = 'acknowledged' | 'requeued' | 'parked' | 'quarantined' | 'kept as failed' | 'put back';

/**
 * A received message. Settle it exactly once, with ack, requeue, park, deadLetter, deadLetterFailed or release. If one of
 * these resolves to false, the lease was lost and nothing was changed.
 */
export class Delivery {
  readonly queue: string;
  /** The envelope as received, not decoded. */
  readonly raw: string;
  /** True if the message waited in Redis and is now due by the Redis clock, regardless of the local clock. */
  readonly isDue: boolean;
  /**
   * The permit to release when the task finishes. '' if there is nothing to release, and null if no limit has admitted
   * the task.
   */
  permit: string | null = null;
  /**
   * True while a limit check for this message is in flight. Redis may already have moved the message to a wait list.
   */
  isCheckingLimit = false;
  /** Set while the hold is hidden from Python workers. Resolves once the call that reveals it has been sent. */
  revealing: Promise<true> | undefined;
  /**
   * The object that settles this delivery. For a queue message it is `Unacked`, or a `Claim` that forwards to
   * `Unacked`.
   */
  #holder: Unacked | Holder;
  readonly #claim: Claim | undefined;
  readonly #field: string;
  readonly #envelope: Envelope | undefined;
  #settled: Settlement | undefined;

  /** @param envelope - the result of validating `raw`. Omitted for a broadcast, which never enters `unacked`. */
  constructor(holder: Holder, field: string, queue: string, raw: string, envelope?: Envelope, isDue = false) {
    this.#holder = holder;
    this.#claim = holder instanceof Claim ? holder : undefined;
    this.#field = field;
    this.queue = queue;
    this.raw = raw;
    this.#envelope = envelope;
    this.isDue = isDue;
  }

  /**
   * The message's field in `unacked`: the delivery tag, or a generated name if the tag was in use. Final once
   * `whenHeld` resolves.
   */
  get field(): string {
    return this.#claim?.field ?? this.#field;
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
   * True if the message will not be delivered again, that is, it was acknowledged or dead-lettered rather than requeued
   * or parked.
   */
  get isGone(): boolean {
    return this.#settled === 'acknowledged' || this.#settled === 'quarantined' || this.#settled === 'kept as failed';
  }

  /** Returns the decoded envelope. @throws DecodeError if the message is malformed */
  decode(): Envelope {
    return this.#envelope ?? decodeEnvelope(this.raw);
  }

  /** Resolves to true once the message is in `unacked`, or to false if another worker requeued it first. */
  whenHeld(): Promise<boolean> {
    return this.#claim?.whenReplied ?? Promise.resolve(true);
  }

  /**
   * Resolves once the call that lets Python workers restore the message has been sent: the claim, or the reveal. A task
   * with `acks_late` must not start earlier, because it could block the event loop and delay that call.
   */
  whenHoldSent(): true | Promise<true> {
    return this.#claim?.whenSent ?? this.revealing ?? true;
  }

  ack(): Promise<boolean> {
    this.#settle('acknowledged');
    return this.#holder.ack(this.field);
  }

  /** Requeues the message. @param crashes - the new crash history to store in the message. @defaultValue unchanged */
  requeue(crashes?: Crashes): Promise<boolean> {
    this.#settle('requeued');
    return this.#holder.requeue(this.field, crashes);
  }

  park(etaSeconds: number): Promise<boolean> {
    this.#settle('parked');
    return this.#holder.park(this.field, this.queue, etaSeconds);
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
   * Marks the delivery as settled without calling Redis, for callers that move the message themselves, as in a batch
   * requeue. Returns its field.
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

  /**
   * Turns the settling methods into no-ops. Used when another worker requeued the message and this process fetched it
   * again, because only the newer delivery may settle it.
   */
  supersede(): void {
    this.#holder = SUPERSEDED;
  }

  #settle(how: Settlement): void {
    if (this.#settled !== undefined) {
      throw new IllegalStateError(
        `delivery ${this.field} of queue "${this.queue}" is already ${this.#settled}, it cannot be ${how}`,
      );
    }
    this.#settled = how;
  }
}
