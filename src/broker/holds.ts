/**
 * Manages all unacknowledged messages of a channel. It tracks the id under which this process owns them, requeues
 * messages whose tasks will not run here, and counts messages lost to other workers.
 */
import type { RedisPort } from '../redis/base/port.ts';
import { priorityStep } from './base/priorities.ts';
import type { ChannelOptions } from './channel-options.ts';
import type { Fetcher } from './fetching/fetcher.ts';
import type { Delivery } from './holding/delivery.ts';
import type { EntryReader } from './holding/entries.ts';
import { Unacked } from './holding/unacked.ts';
import type { OwnedResources } from './leases/reconciler.ts';
import type { Logger } from '../log.ts';
import type { DeferredMessage } from './places/place.ts';
import type { Places } from './places/places.ts';

export interface HoldsDeps {
  readonly redis: RedisPort;
  readonly entries: EntryReader;
  readonly places: Places;
  /** Aborted when the connection is about to close. */
  readonly closed: AbortSignal;
  /** Undefined until the channel has started. */
  readonly fetcher: () => Fetcher | undefined;
}

/** A message whose early ack is in flight, and whose task has not started yet. */
export interface PendingAck {
  readonly delivery: Delivery;
  /** The `priority` property of the message's envelope. */
  readonly priority: unknown;
  /** The result of `delivery.ack()`. */
  readonly answer: Promise<boolean>;
}

/** Number of checks of the holds after one has ended. An idle worker then stops asking, because providers bill commands. */
const CHECKS_AFTER_END = 12;

export class Holds implements OwnedResources {
  readonly losses: LeaseLosses;
  readonly #options: ChannelOptions;
  readonly #parts: HoldsDeps;
  #unacked: Unacked;
  #seenEnds = 0;
  #checksLeft = 0;

  constructor(options: ChannelOptions, parts: HoldsDeps, instance: string) {
    this.#options = options;
    this.#parts = parts;
    this.losses = new LeaseLosses(options.logger);
    this.#unacked = this.#createUnacked(instance);
  }

  /** The object that acknowledges and requeues the messages taken under this process's current id. */
  get unacked(): Unacked {
    return this.#unacked;
  }

  /**
   * Switches to the new id after this process was declared dead and has registered again. The messages of the old id
   * are lost, but its `Unacked` still receives the replies to pending calls.
   */
  rejoined(instance: string): void {
    this.#unacked = this.#createUnacked(instance);
    this.#parts.fetcher()?.rejoined(this.#unacked);
  }

  inUse(): Iterable<string> {
    return this.#parts.fetcher()?.inFlight.fieldsOf(this.#unacked.instance) ?? [];
  }

  async recorded(instance: string, expected: readonly string[]): Promise<string[]> {
    const ends = this.#parts.fetcher()?.inFlight.ends ?? 0;
    this.#checksLeft = ends === this.#seenEnds ? this.#checksLeft - 1 : CHECKS_AFTER_END;
    this.#seenEnds = ends;
    if (this.#checksLeft <= 0 && expected.length === 0) return [];
    return (await this.#parts.redis.command('ZRANGE', this.#options.keys.held(instance), 0, -1)) as string[];
  }

  /**
   * The fetcher delivers such messages, between two of its own calls. It also does so after each reconnect, but a proxy
   * can keep the connection open through a failover. Missing holds are reported by the renewal of the lease.
   */
  onStale(): void {
    this.#parts.fetcher()?.recheck();
  }

  /** Reports that other workers have requeued these messages, so this worker no longer owns them. */
  lost(fields: readonly string[]): void {
    const lost = new Set(fields);
    this.losses.record(lost);
    this.#options.onTakenOver?.((delivery) => lost.has(delivery.field));
  }

  /**
   * Requeues deliveries by calling `put` with their fields. Ignores deliveries from before this process registered
   * again under a new id, because it no longer owns them.
   */
  async requeue<T>(
    deliveries: readonly Delivery[],
    put: (unacked: Unacked, fields: readonly string[]) => Promise<T>,
  ): Promise<T> {
    const unacked = this.#unacked;
    const own = deliveries.filter(({ instance }) => instance === unacked.instance);
    // `release` marks a delivery as finished in memory, without calling Redis. Do that for all of them before the first
    // await, so that other code cannot acknowledge or requeue one while this method waits.
    for (const delivery of own) delivery.release();
    for (const delivery of own) if (delivery.isArriving) await delivery.whenHeld();
    const fields = own.map(({ field }) => field);
    const result = await put(unacked, fields);
    for (const field of fields) this.#parts.fetcher()?.forget(field, unacked.instance);
    return result;
  }

  /** Undoes early acks by requeuing the messages at the front of their lists. @returns the number requeued */
  async undoAcks(pendingAcks: readonly PendingAck[]): Promise<number> {
    const { keys, prioritySteps } = this.#options;
    const unacked = this.#unacked;
    for (const { delivery } of pendingAcks) delivery.undoAck();
    // Wait for the acks that are in flight, and requeue only the messages whose ack succeeded. After a failed ack, the
    // message may still be in `unacked`, or another worker has already requeued it. Pushing a copy would then run the
    // task twice.
    const wereOurs = await Promise.all(pendingAcks.map(({ answer }) => answer.catch(() => false)));
    const ours = pendingAcks.filter((_, i) => wereOurs[i]);
    await Promise.all(
      ours
        .toReversed()
        .map(({ delivery: { queue, stored, record }, priority }) =>
          unacked.undoAck(keys.list(queue, priorityStep(priority, prioritySteps)), stored, record),
        ),
    );
    return ours.length;
  }

  async deliverNow(messages: readonly DeferredMessage[]): Promise<void> {
    const unacked = this.#unacked;
    const held = await this.#parts.places.hold(unacked.instance, messages);
    await this.#parts.fetcher()?.adopt(unacked, held);
  }

  #createUnacked(instance: string): Unacked {
    const { redis, entries, closed, fetcher } = this.#parts;
    return new Unacked({
      ...this.#options,
      redis,
      entries,
      instance,
      closed,
      onEnded: (field, wasOurs) => {
        fetcher()?.forget(field, instance);
        fetcher()?.demandChanged();
        this.losses.ended(field, wasOurs);
      },
      onParked: () => fetcher()?.demandChanged(),
    });
  }
}

/**
 * Counts the messages that other workers requeued while this worker was still handling them, and logs each loss once.
 */
class LeaseLosses {
  readonly #logger: Logger;
  /** Fields of messages that are already counted as lost, but whose tasks are still running here. */
  readonly #fields = new Set<string>();
  #count = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get count(): number {
    return this.#count;
  }

  /** Records that Redis no longer lists these messages as owned by this worker. */
  record(fields: ReadonlySet<string>): void {
    this.#logger.warn(
      `Lease lost: ${fields.size} message(s) held here were restored by another worker, or Redis lost them`,
    );
    this.#count += fields.size;
    for (const field of fields) this.#fields.add(field);
  }

  /**
   * Called when Redis has replied to an ack, requeue or similar call. `ours` is false if this worker no longer owned
   * the message, which counts as a loss unless `record` has already counted it.
   */
  ended(field: string, ours: boolean): void {
    if (this.#fields.delete(field) || ours) return;
    this.#count += 1;
    this.#logger.warn(
      `Lease lost: message ${field} was restored by another worker, or Redis lost it; this worker leaves it unchanged`,
    );
  }
}
