/** Takes messages from the wait lists of concurrency and rate limits, once their limit allows them to start. */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import type { WaitListSource } from '../base/waiting.ts';
import { MIN_WAIT_MS } from './blocking-waits.ts';
import { MAX_CHUNK_BYTES, withinRoom } from './demand.ts';
import type { FromListsOptions } from './from-lists.ts';
import type { Intake } from './intake.ts';

type FromWaitListsOptions = Pick<FromListsOptions, 'sources' | 'queueRoom' | 'waiting'>;

export class FromWaitLists {
  readonly #options: FromWaitListsOptions;
  readonly #intake: Intake;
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

  /** Takes and delivers the waiting messages that may start now. @returns their number, or null if it did not poll */
  async take(waiting: WaitListSource): Promise<number | null> {
    if (Date.now() < waiting.dueAt) return null;
    // Each message whose limit is being checked may need a slot. While a backlog moves into the wait lists, there are
    // always such messages, so the slots that they leave are known only between two chunks.
    if (waiting.capacity <= 0 && waiting.capacity + waiting.admitting > 0) await waiting.idle();
    const { capacity } = waiting;
    if (capacity <= 0) return null;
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
