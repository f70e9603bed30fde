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
import type { NeighbourMemory } from '../../broker/control/neighbour-memory.ts';
import type { Logger } from '../../log.ts';
import { Batcher } from '../../util/async/batcher.ts';
import { LastingTrouble } from '../../util/async/outage-log.ts';
import { Nudge } from '../../util/async/wakeup.ts';
import type { Census } from './task-discovery.ts';

export interface OtherTasksOptions {
  readonly channel: Pick<Channel, 'passedBy' | 'isBroadcast' | 'leaveToOthers' | 'look'>;
  readonly memory: NeighbourMemory;
  readonly memorySeconds: number;
  readonly census: Pick<Census, 'take'>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** How often the worker checks whether the tasks that it skips should still be skipped. */
const LOOK_MS = 5000;
/** How long to cache the result that no worker has a task, before querying the other workers again. */
const NOBODYS_MS = 10_000;
/** Fetches stop filtering a queue once no message of a skipped task has been seen in it for this long. */
const FORGET_MS = 60_000;
const MOST_NOBODYS = 10_000;

export class OtherTasks {
  readonly #options: OtherTasksOptions;
  readonly #trouble: LastingTrouble;
  readonly #nudge = new Nudge();
  readonly #leaving: Batcher<Delivery, boolean>;
  /**
   * Cache of the tasks that no worker has registered, keyed by queue and task name. The value is the expiry time in
   * Unix milliseconds.
   */
  readonly #nobodys = new Map<string, number>();
  /** When each skipped task was first seen, for tasks that no other worker has confirmed yet. */
  readonly #doubtfulSince = new Map<string, number>();
  #isDeciding = false;

  constructor(options: OtherTasksOptions) {
    this.#options = options;
    this.#trouble = new LastingTrouble(options.logger);
    this.#leaving = new Batcher({
      maxItems: 10_000,
      maxInFlight: 1,
      run: async (deliveries) => {
        await options.channel.leaveToOthers(deliveries);
        return deliveries.map(() => true);
      },
    });
    options.signal.addEventListener('abort', () => this.#nudge.give());
  }

  /**
   * Requeues a message of an unknown task for another worker. Returns false without requeuing if no worker has the
   * task, in which case the caller must reject the message.
   */
  async leave(delivery: Delivery, task: string): Promise<boolean> {
    const { channel } = this.#options;
    // A broadcast cannot be left for other workers, because each worker receives its own copy.
    if (channel.isBroadcast(delivery) || this.#isKnownAsNobodys(delivery.queue, task)) return false;
    this.#passBy(delivery, task);
    return this.#leaving.add(delivery);
  }

  /**
   * Returns true if no worker has this task. Used for unknown tasks in a limit's wait list. If that is not known yet,
   * starts a lookup and returns false.
   */
  isNobodys(queue: string, task: string): boolean {
    if (this.#isKnownAsNobodys(queue, task)) return true;
    if (!this.#options.channel.passedBy.has(queue, task)) this.#passBy({ queue, field: '' }, task);
    return false;
  }

  /**
   * Called when another worker joins. Clears the cache, because the new worker may have tasks that no worker had
   * before.
   */
  joined(): void {
    this.#nobodys.clear();
  }

  #isKnownAsNobodys(queue: string, task: string): boolean {
    return (this.#nobodys.get(idOf(queue, task)) ?? 0) > Date.now();
  }

  #passBy(message: Pick<Delivery, 'queue' | 'field'>, task: string): void {
    const { channel, signal } = this.#options;
    channel.passedBy.add(message, task);
    this.#nudge.give();
    if (!this.#isDeciding && !signal.aborted) void this.#decide();
  }

  async #decide(): Promise<void> {
    const { channel, signal } = this.#options;
    this.#isDeciding = true;
    while (!signal.aborted && channel.passedBy.queues.length > 0) {
      try {
        await this.#look();
        this.#trouble.over((seconds) => `Task discovery works again after ${seconds} s`);
      } catch (error) {
        const reason = error instanceof Error ? error.message : String(error);
        this.#trouble.met(
          reason,
          `Cannot find out which workers run the tasks that are not registered here: ${reason}`,
        );
      }
      await this.#nudge.wait(Math.min(LOOK_MS, (this.#options.memorySeconds * 1000) / 4));
    }
    this.#doubtfulSince.clear();
    this.#isDeciding = false;
  }

  async #look(): Promise<void> {
    const { passedBy } = this.#options.channel;
    passedBy.forget(FORGET_MS);
    let unknown = await this.#unknown();
    if (unknown.length === 0) return;
    const isComplete = await this.#options.census.take();
    unknown = await this.#unknown();
    const now = Date.now();
    for (const [queue, task] of unknown) {
      const id = idOf(queue, task);
      const since = this.#doubtfulSince.get(id) ?? now;
      this.#doubtfulSince.set(id, since);
      if (isComplete || now - since > this.#options.memorySeconds * 1000) this.#refuse(queue, task);
    }
    this.#options.channel.look();
  }

  /** Returns the skipped tasks that no other worker is known to have. */
  async #unknown(): Promise<[queue: string, task: string][]> {
    const { channel, memory } = this.#options;
    const unknown: [string, string][] = [];
    for (const queue of channel.passedBy.queues) {
      const tasks = channel.passedBy.tasksOf(queue);
      const known = new Set(await memory.known(queue, tasks));
      for (const task of tasks) {
        if (known.has(task)) this.#doubtfulSince.delete(idOf(queue, task));
        else unknown.push([queue, task]);
      }
    }
    return unknown;
  }

  #refuse(queue: string, task: string): void {
    const id = idOf(queue, task);
    if (this.#nobodys.size >= MOST_NOBODYS) this.#nobodys.clear();
    this.#nobodys.set(id, Date.now() + NOBODYS_MS);
    this.#doubtfulSince.delete(id);
    this.#options.channel.passedBy.remove(queue, [task]);
  }
}

function idOf(queue: string, task: string): string {
  return JSON.stringify([queue, task]);
}
