/**
 * Tasks of which this worker has as many messages as its `rate_limit` lets it start soon. Further messages stay in their lists,
 * where purges, priorities, autoscalers and other workers find them.
 *
 *   a message too many -> back to its list; ordinary takes pass the task by
 *   the worker has room -> a refill takes only this task's messages, and passes all others by
 *   a refill finds too few -> ordinary takes bring the task again
 */
import { Batcher } from '../../util/async/batcher.ts';
import type { Delivery } from '../holding/delivery.ts';
import { Marks, onlyTask, showsTask, type PassedBy } from './skipped-tasks.ts';

export interface ThrottledTasksOptions {
  readonly passedBy: PassedBy;
  readonly isBroadcast: (delivery: Delivery) => boolean;
  /** Returns messages to their lists, unmarked and in the given order. */
  readonly giveBack: (deliveries: readonly Delivery[], end: 'front' | 'back') => Promise<void>;
  /** Wakes the fetcher. */
  readonly look: () => void;
}

export interface Refill {
  readonly task: string;
  /** The filter for TAKE. */
  readonly text: string;
  readonly marks: Marks;
  /** How many messages the worker wants now; Infinity if the task has no rate limit any more. */
  readonly wanted: () => number;
  /** Messages on their way back. A refill before they arrive would overtake them. */
  returning: number;
  /** Unix milliseconds. A long search pauses between its steps. */
  restsUntil: number;
}

export class ThrottledTasks {
  readonly #options: ThrottledTasksOptions;
  readonly #refills = new Map<string, Refill>();
  readonly #returns: Batcher<Delivery, undefined>;

  constructor(options: ThrottledTasksOptions) {
    this.#options = options;
    this.#returns = new Batcher({ maxItems: 10_000, maxInFlight: 1, run: (batch) => this.#giveBackAll(batch) });
  }

  /** Whether a refill is outstanding. */
  get isWanting(): boolean {
    for (const { returning, wanted } of this.#refills.values()) if (returning === 0 && wanted() > 0) return true;
    return false;
  }

  has(task: string): boolean {
    return this.#refills.has(task);
  }

  /**
   * Returns a message to its list, and passes its task by until the lists have no more of it. Undefined if the message must
   * stay here: it is a broadcast, or TAKE cannot see its task (protocol 1) and would bring it again at once.
   */
  throttle(delivery: Delivery, task: string, wanted: () => number): Promise<void> | undefined {
    const { passedBy, isBroadcast, look } = this.#options;
    if (isBroadcast(delivery) || !showsTask(delivery.raw, task)) return undefined;
    const refill = this.#refills.get(task) ?? {
      ...{ task, text: onlyTask(task), marks: new Marks(), wanted },
      ...{ returning: 0, restsUntil: 0 },
    };
    this.#refills.set(task, refill);
    passedBy.throttle(task);
    refill.returning += 1;
    return this.#returns.add(delivery).finally(() => {
      refill.returning -= 1;
      if (!delivery.isDue) refill.marks.clear();
      if (refill.returning === 0) look();
    });
  }

  /** The next task to refill, if any. The tasks take turns. */
  next(): Refill | undefined {
    for (const refill of this.#refills.values()) {
      if (refill.returning > 0 || refill.restsUntil > Date.now()) continue;
      const wanted = refill.wanted();
      if (wanted === Infinity) this.end(refill);
      else if (wanted > 0) {
        this.#refills.delete(refill.task);
        this.#refills.set(refill.task, refill);
        return refill;
      }
    }
    return undefined;
  }

  /** The lists have no more of the task. */
  end({ task, returning }: Refill): void {
    if (returning > 0) return;
    this.#refills.delete(task);
    this.#options.passedBy.unthrottle(task);
  }

  async #giveBackAll(deliveries: readonly Delivery[]): Promise<undefined[]> {
    // A parked message that has become due was not ahead of those in the list.
    const [taken, due] = [deliveries.filter(({ isDue }) => !isDue), deliveries.filter(({ isDue }) => isDue)];
    await Promise.all([this.#options.giveBack(taken, 'front'), this.#options.giveBack(due, 'back')]);
    return deliveries.map(() => undefined);
  }
}
