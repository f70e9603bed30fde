/** Takes messages from the wait lists of concurrency and rate limits, once their limit allows them to start. */
import { envelopeIn } from '../../protocol/redelivery.ts';
import type { Sources } from '../base/sources.ts';
import type { Waiting } from '../base/waiting.ts';
import { Delivery } from '../holding/delivery.ts';
import { SHORTEST_WAIT_MS } from './blocking-waits.ts';
import { MAX_BATCH, MAX_BATCH_BYTES, type Demand } from './demand.ts';
import type { Intake } from './intake.ts';

export interface FromLinesOptions {
  readonly sources: Sources;
  /** Returns the wait lists, or undefined while this worker has not encountered any limit. */
  readonly waiting: () => Waiting | undefined;
}

export class FromLines {
  readonly #options: FromLinesOptions;
  readonly #intake: Intake;
  /**
   * Alternates on each call. While a slot is free, wait lists are served only every second call, so that they cannot
   * starve the queues.
   */
  #hasTurn = false;
  #turn = 0;

  constructor(options: FromLinesOptions, intake: Intake) {
    this.#options = options;
    this.#intake = intake;
  }

  /** Milliseconds until a task that waits for a limit may start on this worker. */
  get dueInMs(): number {
    const waiting = this.#options.waiting();
    if (waiting === undefined || waiting.room <= 0) return Infinity;
    const ms = waiting.dueAt - Date.now();
    return ms <= 0 ? 0 : Math.max(SHORTEST_WAIT_MS, ms);
  }

  /** Takes and delivers the waiting messages that may start now. @returns the number delivered */
  async take(waiting: Waiting, demand: Demand): Promise<number> {
    this.#hasTurn = !this.#hasTurn || demand.free <= 0;
    const { room, dueAt } = waiting;
    if (!this.#hasTurn || room <= 0 || Date.now() < dueAt) return 0;
    const { unacked } = this.#intake;
    const queues = this.#options.sources.inTurn((this.#turn += 1));
    const started = await waiting.take(unacked.instance, queues, Math.min(room, MAX_BATCH), MAX_BATCH_BYTES);
    return this.#intake.deliver(
      started.map(({ field, queue, entry, slot }) => {
        const delivery = new Delivery(unacked, field, queue, envelopeIn(entry, queue), true);
        delivery.slot = slot;
        return delivery;
      }),
    );
  }
}
