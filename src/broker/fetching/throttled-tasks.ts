/**
 * Limits prefetching for tasks with a `rate_limit`. A task is throttled once the worker has as many of its messages as
 * it can start soon. Further messages stay in Redis, where purges, priorities, autoscalers and other workers still see
 * them.
 *
 *   1. One message too many arrives. It is requeued, and normal fetches start skipping the task.
 *   2. The worker can accept more. A "refill" fetch takes only this task's messages and skips all others.
 *   3. A refill finds too few messages. Normal fetches include the task again.
 */
import { Chunker } from '../../util/async/chunker.ts';
import type { Delivery } from '../holding/delivery.ts';
import { Anchors } from './anchors.ts';
import { onlyTask, hasVisibleTaskName, type SkippedTasks } from './skipped-tasks.ts';

export interface ThrottledTasksOptions {
  readonly skippedTasks: SkippedTasks;
  readonly isBroadcast: (delivery: Delivery) => boolean;
  /** Requeues messages in the given order, without marking them as redelivered. */
  readonly requeue: (deliveries: readonly Delivery[], end: 'front' | 'back') => Promise<void>;
  readonly whenDelivered: () => Promise<void>;
  /** Makes the fetch loop stop waiting and check the queues now. */
  readonly wake: () => void;
}

export interface Refill {
  readonly task: string;
  /** The JSON filter that makes the TAKE script fetch only this task. */
  readonly text: string;
  readonly anchors: Anchors;
  /** Returns how many messages of the task the worker can accept now, or Infinity if the rate limit was removed. */
  readonly wanted: () => number;
  /**
   * Number of this task's messages that are being requeued. The task is not fetched until this is 0, to keep its
   * messages in order.
   */
  requeuing: number;
  /**
   * The task is not fetched before this time (Unix milliseconds). This spaces out the steps of a long scan for its
   * messages.
   */
  pausedUntil: number;
}

export class ThrottledTasks {
  readonly #options: ThrottledTasksOptions;
  readonly #refills = new Map<string, Refill>();
  /** By task. They outlast a refill, so that a task that is throttled again does not cause another full scan. */
  readonly #anchors = new Map<string, Anchors>();
  readonly #requeues: Chunker<Delivery, undefined>;

  constructor(options: ThrottledTasksOptions) {
    this.#options = options;
    this.#requeues = new Chunker({ maxItems: 10_000, maxInFlight: 1, run: (chunk) => this.#requeueAll(chunk) });
  }

  /** True if the worker can accept more messages of any throttled task. */
  get needsRefill(): boolean {
    for (const { requeuing, wanted } of this.#refills.values()) if (requeuing === 0 && wanted() > 0) return true;
    return false;
  }

  /** True if earlier messages of the task are in their list, or on their way back to it. */
  wouldOvertake({ isDue }: Delivery, task: string): boolean {
    const refill = this.#refills.get(task);
    return refill !== undefined && (isDue || refill.requeuing > 0);
  }

  /**
   * Requeues a message, and skips its task in normal fetches until the lists contain no more of its messages. Returns
   * undefined if the message must stay in the worker: either it is a broadcast, or TAKE cannot find its task name
   * (protocol 1) and would fetch it again immediately.
   */
  throttle(delivery: Delivery, task: string, wanted: () => number): Promise<void> | undefined {
    const { skippedTasks, isBroadcast, whenDelivered, wake } = this.#options;
    if (isBroadcast(delivery) || !hasVisibleTaskName(delivery.raw, task)) return undefined;
    const refill = this.#refills.getOrInsertComputed(task, () => ({
      task,
      text: onlyTask(task),
      anchors: this.#anchors.get(task) ?? new Anchors(),
      wanted,
      requeuing: 0,
      pausedUntil: 0,
    }));
    this.#anchors.set(task, refill.anchors);
    skippedTasks.throttle(task);
    refill.requeuing += 1;
    const requeued = whenDelivered().then(() => this.#requeues.add(delivery));
    return requeued.finally(() => {
      refill.requeuing -= 1;
      if (refill.requeuing === 0) wake();
    });
  }

  /** Returns the next throttled task that needs more messages, in round-robin order, or undefined if there is none. */
  next(): Refill | undefined {
    for (const refill of this.#refills.values()) {
      if (refill.requeuing > 0 || refill.pausedUntil > Date.now()) continue;
      const wanted = refill.wanted();
      if (wanted === Infinity) this.end(refill, []);
      else if (wanted > 0) {
        this.#refills.delete(refill.task);
        this.#refills.set(refill.task, refill);
        return refill;
      }
    }
    return undefined;
  }

  /**
   * Stops throttling a task, unless some of its messages are still being requeued.
   *
   * @param exhausted - the lists that are known to hold no message of the task
   */
  end({ task, requeuing }: Refill, exhausted: readonly string[]): void {
    if (requeuing > 0) return;
    this.#refills.delete(task);
    this.#options.skippedTasks.unthrottle(task, exhausted);
  }

  async #requeueAll(deliveries: readonly Delivery[]): Promise<undefined[]> {
    // A message that was popped from the queue goes back to the front, where it was. An ETA message that has just
    // become due (`isDue`) was waiting outside the queue, so it goes to the back, and does not overtake the messages
    // that are already queued.
    const [taken, due] = [deliveries.filter(({ isDue }) => !isDue), deliveries.filter(({ isDue }) => isDue)];
    await Promise.all([this.#options.requeue(taken, 'front'), this.#options.requeue(due, 'back')]);
    return deliveries.map(() => undefined);
  }
}
