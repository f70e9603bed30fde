/**
 * Handles tasks that are not registered in this worker. If another worker on the same queue has the task, its messages
 * are left for that worker. If no worker has it, they fail as NotRegistered.
 *
 * The first message of an unknown task is requeued immediately, and later fetches skip that task. The worker then looks
 * up the task in the list of its peers' tasks in Redis. If it is not listed, the worker queries its peers by remote
 * control.
 *
 *   seen -> skipped -> it is Python's ----------------------> skipped, without a time limit
 *                   -> a worker has it, or had it recently -> skipped, as long as such messages keep arriving
 *                   -> all replied, and none has it --------> taken and rejected
 *                   -> a worker does not reply -------------> skipped; rejected after `celeriac_neighbour_memory`
 *
 * A task is Python's if `adopt` has listed it, and Python routes it to the queue or has consumed the queue. No task is
 * rejected during the grace period after the worker's start.
 *
 * Differs from Celery, whose workers drop an unknown task even if another worker could run it.
 */
import type { Channel } from '../../broker/channel.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { PeerRegistry } from '../../broker/control/neighbour-memory.ts';
import type { Logger } from '../../log.ts';
import type { AdoptedTasks } from '../../tasks/adopted-tasks.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { Wakeup } from '../../util/async/wakeup.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { TaskDiscovery } from './task-discovery.ts';

export interface ForeignTasksOptions {
  readonly channel: Pick<Channel, 'skippedTasks' | 'isBroadcast' | 'requeueUnmarked' | 'poll'>;
  readonly memory: PeerRegistry;
  readonly memorySeconds: number;
  /** The tasks that may wait for a Python worker without a time limit. Undefined if none may. */
  readonly adopted: AdoptedTasks | undefined;
  /** How long after `start` no task is rejected. */
  readonly graceSeconds: number;
  readonly discovery: Pick<TaskDiscovery, 'discover'>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

interface SkippedTask {
  readonly queue: string;
  readonly task: string;
  /** True if a current or recent worker of the queue has the task. */
  readonly isKnown: boolean;
  /** True if the task waits for a Python worker without a time limit. */
  readonly isPythons: boolean;
}

/**
 * Fetches skip tasks that are registered only in other workers. This is how often the worker checks that some worker
 * still has them.
 */
const CHECK_INTERVAL_MS = 5000;
/** While tasks are left for Python, one celeriac worker checks this often that a worker still runs them. */
const AWAITED_SECONDS = 30;
/** How long to cache the result that no worker has a task, before querying the other workers again. */
const UNREGISTERED_TTL_MS = 10_000;
/**
 * Fetches skip tasks that are not registered here. They stop checking a queue for such tasks once none has been seen in
 * it for this long.
 */
const FORGET_MS = 60_000;
const MAX_UNREGISTERED = 10_000;

export class ForeignTasks {
  readonly #options: ForeignTasksOptions;
  readonly #outageLog: OutageLog;
  readonly #wakeup = new Wakeup();
  readonly #requeueBatcher: Batcher<Delivery, boolean>;
  /**
   * Cache of the tasks that no worker has registered, keyed by queue and task name. The value is the expiry time in
   * Unix milliseconds.
   */
  readonly #unregistered = new Map<string, number>();
  /**
   * For each task that is not registered here and that no other worker is known to have yet: when it was first seen, in
   * Unix milliseconds.
   */
  readonly #unconfirmedSince = new Map<string, number>();
  /** The tasks of which the log has said that they wait for a Python worker. */
  readonly #reported = new Set<string>();
  /** On the clock of `performance.now()`. */
  #graceEndsAt = Infinity;
  #isChecking = false;

  constructor(options: ForeignTasksOptions) {
    this.#options = options;
    this.#outageLog = new OutageLog(options.logger);
    this.#requeueBatcher = new Batcher({
      maxItems: 10_000,
      maxInFlight: 1,
      run: async (deliveries) => {
        await options.channel.requeueUnmarked(deliveries);
        return deliveries.map(() => true);
      },
    });
    options.signal.addEventListener('abort', () => this.#wakeup.notify());
  }

  /** Starts the grace period, in which workers that were started together with this one can appear. */
  start(): void {
    this.#graceEndsAt = performance.now() + this.#options.graceSeconds * 1000;
    this.#wakeup.notify();
  }

  /**
   * Requeues a message of an unknown task for another worker. Returns false without requeuing if no worker has the
   * task, in which case the caller must reject the message.
   */
  async leave(delivery: Delivery, task: string): Promise<boolean> {
    const { channel, adopted } = this.#options;
    if (channel.isBroadcast(delivery)) {
      // Requeuing a broadcast would not help, because every worker has already received its own copy. Rejecting the
      // copy of a Python task would store a failure over the result of Python's copy, so that one is just dropped.
      if (adopted?.has(task) !== true) return false;
      await delivery.ack();
      return true;
    }
    if (this.#isKnownUnregistered(delivery.queue, task)) return false;
    this.#skip(delivery, task);
    return this.#requeueBatcher.add(delivery);
  }

  /**
   * Returns true if no worker has this task. If that is not known yet, starts a lookup and returns false. Used for
   * tasks that wait in Redis for a limit and are not registered here.
   */
  isUnregistered(queue: string, task: string): boolean {
    if (this.#isKnownUnregistered(queue, task)) return true;
    if (!this.#options.channel.skippedTasks.has(queue, task)) this.#skip({ queue, field: '' }, task);
    return false;
  }

  /**
   * Called when another worker joins. Clears the cache, because the new worker may have tasks that no worker had
   * before.
   */
  joined(): void {
    this.#unregistered.clear();
  }

  #isKnownUnregistered(queue: string, task: string): boolean {
    return (this.#unregistered.get(idOf(queue, task)) ?? 0) > Date.now();
  }

  #skip(message: Pick<Delivery, 'queue' | 'field'>, task: string): void {
    const { channel, signal } = this.#options;
    channel.skippedTasks.add(message, task);
    this.#wakeup.notify();
    if (!this.#isChecking && !signal.aborted) void this.#runChecks();
  }

  async #runChecks(): Promise<void> {
    const { channel, signal } = this.#options;
    this.#isChecking = true;
    while (!signal.aborted && channel.skippedTasks.queues.length > 0) {
      try {
        await this.#check();
        this.#outageLog.recovered((seconds) => `Task discovery works again after ${seconds} s`);
      } catch (error) {
        const reason = errorMessage(error);
        this.#outageLog.failed(
          reason,
          `Cannot find out which workers run the tasks that are not registered here: ${reason}`,
        );
      }
      await this.#wakeup.wait(this.#pauseMs());
    }
    this.#unconfirmedSince.clear();
    this.#isChecking = false;
  }

  /** Returns the time until the next check, which is no later than the end of the grace period. */
  #pauseMs(): number {
    const graceMs = this.#graceEndsAt - performance.now();
    return Math.min(CHECK_INTERVAL_MS, (this.#options.memorySeconds * 1000) / 4, graceMs > 0 ? graceMs : Infinity);
  }

  async #check(): Promise<void> {
    const { channel, discovery, memorySeconds } = this.#options;
    channel.skippedTasks.forget(FORGET_MS);
    if (!(await this.#mustDiscover(await this.#skipped()))) return;
    // Decided before the query, so that a task fails only on replies from after the grace period.
    const mayFail = performance.now() >= this.#graceEndsAt;
    const { isComplete, queues } = await discovery.discover();
    const skipped = await this.#skipped();
    const now = Date.now();
    for (const { queue, task, isKnown, isPythons } of skipped) {
      const id = idOf(queue, task);
      if (isPythons) this.#reportWait(queue, task, queues.get(queue)?.tasks.has(task) === true);
      if (isPythons || isKnown) continue;
      const since = this.#unconfirmedSince.get(id) ?? now;
      this.#unconfirmedSince.set(id, since);
      if (mayFail && (isComplete || now - since > memorySeconds * 1000)) this.#markUnregistered(queue, task);
    }
    channel.poll();
  }

  /** Returns true if the peers' replies are needed, to decide whether a task fails or to log that it waits. */
  async #mustDiscover(skipped: readonly SkippedTask[]): Promise<boolean> {
    const isOpen = ({ queue, task, isKnown, isPythons }: SkippedTask): boolean =>
      !isKnown && !(isPythons && this.#reported.has(idOf(queue, task)));
    if (skipped.some(isOpen)) return true;
    return (
      skipped.some(({ isPythons }) => isPythons) && this.#options.memory.shouldDiscover('awaited', AWAITED_SECONDS)
    );
  }

  /** Returns the tasks that this worker leaves in their queues because they are not registered here. */
  async #skipped(): Promise<SkippedTask[]> {
    const { channel, memory, adopted } = this.#options;
    const skipped: SkippedTask[] = [];
    for (const queue of channel.skippedTasks.queues) {
      const tasks = channel.skippedTasks.tasksOf(queue);
      const known = new Set(await memory.known(queue, tasks));
      const isPythonQueue = tasks.some((task) => adopted?.has(task)) && (await memory.isPythonQueue(queue));
      for (const task of tasks) {
        if (known.has(task)) this.#unconfirmedSince.delete(idOf(queue, task));
        const isPythons = adopted?.has(task) === true && (isPythonQueue || adopted.isRoutedTo(task, queue));
        skipped.push({ queue, task, isKnown: known.has(task), isPythons });
      }
    }
    return skipped;
  }

  /** Logs that a task waits for Python, once for each time that its workers are gone. */
  #reportWait(queue: string, task: string, hasWorker: boolean): void {
    const id = idOf(queue, task);
    if (hasWorker) this.#reported.delete(id);
    if (hasWorker || this.#reported.has(id)) return;
    this.#reported.add(id);
    this.#options.logger.warn(
      `Task ${task} waits for a Python worker in queue "${queue}": no responding worker of that queue has it. ` +
        `Start a Python worker with -Q ${queue}. If you have moved the task, load its module in this worker, and set isWritten in its skeleton`,
    );
  }

  #markUnregistered(queue: string, task: string): void {
    const id = idOf(queue, task);
    if (this.#unregistered.size >= MAX_UNREGISTERED) this.#unregistered.clear();
    this.#unregistered.set(id, Date.now() + UNREGISTERED_TTL_MS);
    this.#unconfirmedSince.delete(id);
    this.#options.channel.skippedTasks.remove(queue, [task]);
  }
}

function idOf(queue: string, task: string): string {
  return JSON.stringify([queue, task]);
}
