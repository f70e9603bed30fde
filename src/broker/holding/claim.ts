/**
 * Tracks the claim of a message: the script call that removes it from the inbox, the worker's private list where BLMOVE
 * put it. To save a round trip, the message is delivered first and claimed later in the same event loop iteration. If
 * this process dies in between, any celeriac worker recovers the message from the inbox.
 *
 *   - If the message is acknowledged before the claim is sent, the claim deletes it and it never enters `unacked`.
 *   - Otherwise the claim moves it into `unacked`. Any later operation on the message waits for the claim's reply.
 */
import type { Crashes } from '../../protocol/crashes.ts';
import type { FailedMessage, Holder, Suspension } from '../base/holder.ts';
import type { Unacked } from './unacked.ts';

export class Claim implements Holder {
  /**
   * The message's field in `unacked`. This is the delivery tag, unless Redis replies that it had to use another field.
   */
  field: string;
  /** True if the message was acknowledged before the call that would move it into `unacked` was sent. */
  isAcknowledged = false;
  /** The name of the run record that such a message becomes, or ''. */
  recordName = '';
  hasReply = false;
  readonly #unacked: Unacked;
  readonly #sent = Promise.withResolvers<true>();
  readonly #reply = Promise.withResolvers<boolean>();
  #isSent = false;

  constructor(unacked: Unacked, tag: string) {
    this.#unacked = unacked;
    this.field = tag;
  }

  get instance(): string {
    return this.#unacked.instance;
  }

  get whenSent(): Promise<true> {
    return this.#sent.promise;
  }

  /**
   * Resolves when Redis replies to the call that moves the message into `unacked`. The value is false if another worker
   * had already requeued the message.
   */
  get whenReplied(): Promise<boolean> {
    return this.#reply.promise;
  }

  markSent(): void {
    this.#isSent = true;
    this.#sent.resolve(true);
  }

  /**
   * Records Redis' reply to the call that moves the message into `unacked`.
   * @param field - the message's field in `unacked`, or null if the move failed
   */
  markReplied(field: string | null): void {
    this.hasReply = true;
    this.field = field ?? this.field;
    this.#reply.resolve(field !== null);
  }

  async ack(_field: string, recordName?: string): Promise<boolean> {
    if (this.#isSent) return (await this.whenReplied) && this.#unacked.ack(this.field, recordName);
    this.recordName = recordName ?? '';
    this.isAcknowledged = true;
    // A task starts when its early ack resolves. The claim is not buffered, so it can overtake the acks of older tasks.
    await this.#unacked.afterLastAck();
    return this.whenReplied;
  }

  async requeue(_field: string, crashes?: Crashes): Promise<boolean> {
    return (await this.whenReplied) && this.#unacked.requeue(this.field, crashes);
  }

  async park(_field: string, queue: string, etaSeconds: number, suspension?: Suspension): Promise<boolean> {
    return (await this.whenReplied) && this.#unacked.park(this.field, queue, etaSeconds, suspension);
  }

  async deadLetter(_field: string, queue: string, reason: string): Promise<boolean> {
    return (await this.whenReplied) && this.#unacked.deadLetter(this.field, queue, reason);
  }

  async deadLetterFailed(field: string | null, failed: FailedMessage): Promise<boolean> {
    return (await this.whenReplied) && this.#unacked.deadLetterFailed(field === null ? null : this.field, failed);
  }
}
