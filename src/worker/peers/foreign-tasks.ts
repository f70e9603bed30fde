/**
 * Handles tasks that are not registered here. If another worker of the same queue runs the task, its messages stay for that
 * worker. If no worker does, they fail as NotRegistered.
 *
 * The first message of an unknown task goes back to its list at once, and takes pass the task by from then on. Then the worker
 * looks the task up in Redis' memory of the other workers, and asks them if it is not there.
 *
 *   seen -> passed by -> a worker runs it, or did recently -> passed by, as long as such messages are seen
 *                     -> all replied, and none runs it -----> taken, and refused
 *                     -> a worker does not reply -----------> passed by; refused when the memory's time is over
 *
 * Differs from Celery: its workers drop a task that they do not know, even if another worker would run it.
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

/** How often the worker checks whether the tasks that it passes by should still be passed by. */
const LOOK_MS = 5000;
/** For this long, the workers are not asked again about a task that none of them runs. */
const NOBODYS_MS = 10_000;
/** Takes stop filtering a queue in which no such message was seen for this long. */
const FORGET_MS = 60_000;
const MOST_NOBODYS = 10_000;

export class OtherTasks {
  readonly #options: OtherTasksOptions;
  readonly #trouble: LastingTrouble;
  readonly #nudge = new Nudge();
  readonly #leaving: Batcher<Delivery, boolean>;
  /** Tasks that no worker runs, by queue and name, with the Unix milliseconds until which that is trusted. */
  readonly #nobodys = new Map<string, number>();
  /** When each task that no worker has confirmed was first seen. */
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

  /** Gives a message of an unknown task back to its queue. False if no worker runs the task, so this one must refuse it. */
  async leave(delivery: Delivery, task: string): Promise<boolean> {
    const { channel } = this.#options;
    // Each worker has its own copy of a broadcast.
    if (channel.isBroadcast(delivery) || this.#isKnownAsNobodys(delivery.queue, task)) return false;
    this.#passBy(delivery, task);
    return this.#leaving.add(delivery);
  }

  /** For an unknown task whose message waits in a line. False until it is found out that nobody runs it. */
  isNobodys(queue: string, task: string): boolean {
    if (this.#isKnownAsNobodys(queue, task)) return true;
    if (!this.#options.channel.passedBy.has(queue, task)) this.#passBy({ queue, field: '' }, task);
    return false;
  }

  /** Another worker has joined. It may run a task that no worker ran before. */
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
        this.#trouble.over((seconds) => `It is known again who runs what, after ${seconds} s`);
      } catch (error) {
        const reason = error instanceof Error ? error.message : String(error);
        this.#trouble.met(reason, `Cannot find out who runs the tasks that are not registered here: ${reason}`);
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

  /** The tasks that are passed by although no worker is known to run them. */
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
