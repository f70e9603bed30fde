/** Takes messages from the wait lists of concurrency and rate limits, once their limit allows them to start. */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import type { Sources } from '../base/sources.ts';
import type { WaitListSource } from '../base/waiting.ts';
import { MIN_WAIT_MS } from './blocking-waits.ts';
import { MAX_CHUNK_BYTES, withinRoom, type Demand, type QueueRoom } from './demand.ts';
import type { Intake } from './intake.ts';

export interface FromWaitListsOptions {
  readonly sources: Sources;
  readonly queueRoom?: QueueRoom | undefined;
  /**
   * Returns access to the messages that wait for a concurrency or rate limit, or undefined while this worker has not
   * encountered any limit.
   */
  readonly waiting: () => WaitListSource | undefined;
}

export class FromWaitLists {
  readonly #options: FromWaitListsOptions;
  readonly #intake: Intake;
  /**
   * True after a call that has polled the wait lists. While the worker has a free slot, the next call then leaves the
   * turn to the queues, so that neither starves the other.
   */
  #hadTurn = false;
  #round = 0;

  constructor(options: FromWaitListsOptions, intake: Intake) {
    this.#options = options;
    this.#intake = intake;
  }

  /** Milliseconds until a task that waits for a limit may start on this worker. */
  get dueInMs(): number {
    const waiting = this.#options.waiting();
    if (waiting === undefined || waiting.capacity <= 0) return Infinity;
    const ms = waiting.dueAt - Date.now();
    return ms <= 0 ? 0 : Math.max(MIN_WAIT_MS, ms);
  }

  /** Decides whether the next call of `take` leaves the turn to the other sources. */
  setYielding(yields: boolean): void {
    this.#hadTurn = yields;
  }

  /** Takes and delivers the waiting messages that may start now. @returns the number taken */
  async take(waiting: WaitListSource, demand: Demand): Promise<number> {
    const yields = this.#hadTurn && demand.free > 0;
    this.#hadTurn = false;
    if (yields || Date.now() < waiting.dueAt) return 0;
    // Each message whose limit is being checked may need a slot. While a backlog moves into the wait lists, there are
    // always such messages, so the slots that they leave are known only between two chunks.
    if (waiting.capacity <= 0 && waiting.capacity + waiting.admitting > 0) await waiting.idle();
    const { capacity } = waiting;
    if (capacity <= 0) return 0;
    this.#hadTurn = true;
    const { unacked } = this.#intake;
    const { sources, queueRoom } = this.#options;
    const { queues, count } = withinRoom(queueRoom, sources.rotated((this.#round += 1)), capacity);
    const started = await this.#intake.taking(() => waiting.take(unacked.instance, queues, count, MAX_CHUNK_BYTES));
    const chunk = started.map(({ field, queue, entry, permit }) => ({
      field,
      queue,
      permit,
      message: unwrapEntry(entry).raw,
    }));
    await this.#intake.accept(unacked, chunk, 'due');
    return chunk.length;
  }
}
