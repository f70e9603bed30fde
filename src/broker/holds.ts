/** A channel's holds as a whole: under which instance they are, how they return without a run, and which of them were lost. */
import type { RedisPort } from '../redis/base/port.ts';
import { priorityStep } from './base/priorities.ts';
import type { ChannelOptions } from './channel-options.ts';
import type { Fetcher } from './fetching/fetcher.ts';
import type { Delivery } from './holding/delivery.ts';
import type { EntryReader } from './holding/entries.ts';
import { Unacked } from './holding/unacked.ts';
import { LeaseLosses } from './leases/lease-losses.ts';
import type { DeferredMessage } from './places/place.ts';
import type { Places } from './places/places.ts';

export interface HoldsParts {
  readonly redis: RedisPort;
  readonly entries: EntryReader;
  readonly places: Places;
  /** The connection is about to be closed. */
  readonly closed: AbortSignal;
  /** Undefined until the channel has started. */
  readonly fetcher: () => Fetcher | undefined;
}

/** A message whose task waits for its early acknowledgement. */
export interface Acknowledging {
  readonly delivery: Delivery;
  /** From its envelope. */
  readonly priority: unknown;
  /** The result of `delivery.ack()`. */
  readonly answer: Promise<boolean>;
}

export class Holds {
  readonly losses: LeaseLosses;
  readonly #options: ChannelOptions;
  readonly #parts: HoldsParts;
  #unacked: Unacked;

  constructor(options: ChannelOptions, parts: HoldsParts, instance: string) {
    this.#options = options;
    this.#parts = parts;
    this.losses = new LeaseLosses(options.logger);
    this.#unacked = this.#createUnacked(instance);
  }

  /** The holds of the current instance. */
  get unacked(): Unacked {
    return this.#unacked;
  }

  /** The old instance's holds are fenced or gone. Its Unacked still gets the answers to its calls. */
  rejoined(instance: string): void {
    this.#unacked = this.#createUnacked(instance);
    this.#parts.fetcher()?.rejoined(this.#unacked);
  }

  /** Other members have restored these holds. */
  lost(fields: readonly string[]): void {
    const lost = new Set(fields);
    this.losses.found(lost);
    this.#options.onTakenOver?.((delivery) => lost.has(delivery.field));
  }

  /** Ends the holds of those deliveries that the current instance has, by a call that puts their messages into lists. */
  async giveBack<T>(
    deliveries: readonly Delivery[],
    put: (unacked: Unacked, fields: readonly string[]) => Promise<T>,
  ): Promise<T> {
    const unacked = this.#unacked;
    const own = deliveries.filter(({ instance }) => instance === unacked.instance);
    // All at once, so that nothing else ends their holds while a claim is awaited.
    for (const delivery of own) delivery.release();
    for (const delivery of own) if (delivery.isArriving) await delivery.whenHeld();
    const fields = own.map(({ field }) => field);
    const result = await put(unacked, fields);
    for (const field of fields) this.#parts.fetcher()?.forget(field, unacked.instance);
    return result;
  }

  /** Undoes early acknowledgements: the messages go to the front of their lists. @returns how many went back */
  async takeBack(acknowledging: readonly Acknowledging[]): Promise<number> {
    const { keys, prioritySteps } = this.#options;
    const unacked = this.#unacked;
    for (const { delivery } of acknowledging) delivery.undoAck();
    // Without an answer the message may still be in `unacked`, and pushing it would make it run twice.
    const wereOurs = await Promise.all(acknowledging.map(({ answer }) => answer.catch(() => false)));
    const ours = acknowledging.filter((_, i) => wereOurs[i]);
    await Promise.all(
      ours
        .toReversed()
        .map(({ delivery: { queue, raw }, priority }) =>
          unacked.takeBack(keys.list(queue, priorityStep(priority, prioritySteps)), raw),
        ),
    );
    return ours.length;
  }

  async deliverNow(messages: readonly DeferredMessage[]): Promise<void> {
    const unacked = this.#unacked;
    const held = await this.#parts.places.hold(unacked.instance, messages);
    this.#parts.fetcher()?.adopt(unacked, held);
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
        fetcher()?.changed();
        this.losses.ended(field, wasOurs);
      },
      onParked: () => fetcher()?.changed(),
    });
  }
}
