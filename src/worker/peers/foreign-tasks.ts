/**
 * Handles tasks that are not registered in this worker. If another worker on the same queue has the task, its messages
 * are left for that worker. If no worker has it, they fail as NotRegistered.
 *
 * The first message of an unknown task is requeued immediately, and later fetches skip that task. The worker then looks
 * up the task in the list of its peers' tasks in Redis. If it is not listed, the worker queries its peers by remote
 * control.
 *
 *   seen -> skipped -> a worker has it, or had it recently -> skipped, as long as such messages keep arriving
 *                   -> all replied, and none has it --------> taken and rejected
 *                   -> a worker does not reply -------------> skipped; rejected after `celeriac_neighbour_memory`
 *
 * Differs from Celery, whose workers drop an unknown task even if another worker could run it.
 */
import type { Channel } from '../../broker/channel.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { PeerRegistry } from '../../broker/control/neighbour-memory.ts';
import type { Logger } from '../../log.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { Wakeup } from '../../util/async/wakeup.ts';
import type { TaskDiscovery } from './task-discovery.ts';

export interface ForeignTasksOptions {
  readonly channel: Pick<Channel, 'skippedTasks' | 'isBroadcast' | 'requeueUnmarked' | 'poll'>;
  readonly memory: PeerRegistry;
  readonly memorySeconds: number;
  readonly discovery: Pick<TaskDiscovery, 'discover'>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * Fetches skip tasks that are registered only in other workers. This is how often the worker checks that some worker
 * still has them.
 */
const CHECK_INTERVAL_MS = 5000;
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

  /**
   * Requeues a message of an unknown task for another worker. Returns false without requeuing if no worker has the
   * task, in which case the caller must reject the message.
   */
  async leave(delivery: Delivery, task: string): Promise<boolean> {
    const { channel } = this.#options;
    // Return false, so that the caller rejects the message, if no worker has the task or if it is a broadcast.
    // Requeuing a broadcast would not help, because every worker has already received its own copy.
    if (channel.isBroadcast(delivery) || this.#isKnownUnregistered(delivery.queue, task)) return false;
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
        const reason = error instanceof Error ? error.message : String(error);
        this.#outageLog.failed(
          reason,
          `Cannot find out which workers run the tasks that are not registered here: ${reason}`,
        );
      }
      await this.#wakeup.wait(Math.min(CHECK_INTERVAL_MS, (this.#options.memorySeconds * 1000) / 4));
    }
    this.#unconfirmedSince.clear();
    this.#isChecking = false;
  }

  async #check(): Promise<void> {
    const { skippedTasks } = this.#options.channel;
    skippedTasks.forget(FORGET_MS);
    let unknown = await this.#unknown();
    if (unknown.length === 0) return;
    const isComplete = await this.#options.discovery.discover();
    unknown = await this.#unknown();
    const now = Date.now();
    for (const [queue, task] of unknown) {
      const id = idOf(queue, task);
      const since = this.#unconfirmedSince.get(id) ?? now;
      this.#unconfirmedSince.set(id, since);
      if (isComplete || now - since > this.#options.memorySeconds * 1000) this.#markUnregistered(queue, task);
    }
    this.#options.channel.poll();
  }

  /**
   * Returns the tasks that this worker leaves in their queues as unregistered, although no other worker is known to
   * have them.
   */
  async #unknown(): Promise<[queue: string, task: string][]> {
    const { channel, memory } = this.#options;
    const unknown: [string, string][] = [];
    for (const queue of channel.skippedTasks.queues) {
      const tasks = channel.skippedTasks.tasksOf(queue);
      const known = new Set(await memory.known(queue, tasks));
      for (const task of tasks) {
        if (known.has(task)) this.#unconfirmedSince.delete(idOf(queue, task));
        else unknown.push([queue, task]);
      }
    }
    return unknown;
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
