/**
 * Limits prefetching for tasks with a `rate_limit`. A task is throttled once the worker has as many of its messages as
 * it can start soon. Further messages stay in Redis, where purges, priorities, autoscalers and other workers still see
 * them.
 *
 *   1. One message too many arrives. It is requeued, and normal fetches start skipping the task.
 *   2. The worker can accept more. A "refill" fetch takes only this task's messages and skips all others.
 *   3. A refill finds too few messages. Normal fetches include the task again.
 */
import { Batcher } from '../../util/async/batcher.ts';
import type { Delivery } from '../holding/delivery.ts';
import { Marks, onlyTask, showsTask, type PassedBy } from './skipped-tasks.ts';

export interface ThrottledTasksOptions {
  readonly passedBy: PassedBy;
  readonly isBroadcast: (delivery: Delivery) => boolean;
  /** Requeues messages in the given order, without marking them as redelivered. */
  readonly giveBack: (deliveries: readonly Delivery[], end: 'front' | 'back') => Promise<void>;
  /** Wakes the fetcher. */
  readonly look: () => void;
}

export interface Refill {
  readonly task: string;
  /** The JSON filter that makes the TAKE script fetch only this task. */
  readonly text: string;
  readonly marks: Marks;
  /** Returns how many messages of the task the worker can accept now, or Infinity if the rate limit was removed. */
  readonly wanted: () => number;
  /** Number of this task's messages that are being requeued. Refills wait for them, to keep the messages in order. */
  returning: number;
  /** No refill runs before this time (Unix milliseconds). This spaces out the steps of a long scan. */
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

  /** True if the worker can accept more messages of any throttled task. */
  get isWanting(): boolean {
    for (const { returning, wanted } of this.#refills.values()) if (returning === 0 && wanted() > 0) return true;
    return false;
  }

  has(task: string): boolean {
    return this.#refills.has(task);
  }

  /**
   * Requeues a message, and skips its task in normal fetches until the lists contain no more of its messages. Returns
   * undefined if the message must stay in the worker: either it is a broadcast, or TAKE cannot find its task name
   * (protocol 1) and would fetch it again immediately.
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

  /** Returns the next throttled task that needs more messages, in round-robin order, or undefined if there is none. */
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

  /** Stops throttling a task, unless some of its messages are still being requeued. */
  end({ task, returning }: Refill): void {
    if (returning > 0) return;
    this.#refills.delete(task);
    this.#options.passedBy.unthrottle(task);
  }

  async #giveBackAll(deliveries: readonly Delivery[]): Promise<undefined[]> {
    // Messages that came from the list go to the front. Parked messages that became due were never ahead of the others,
    // so they go to the back.
    const [taken, due] = [deliveries.filter(({ isDue }) => !isDue), deliveries.filter(({ isDue }) => isDue)];
    await Promise.all([this.#options.giveBack(taken, 'front'), this.#options.giveBack(due, 'back')]);
    return deliveries.map(() => undefined);
  }
}
