/**
 * Uses remote control to discover which other workers consume this worker's queues, and which tasks they have
 * registered. The results are stored in Redis and shared by all celeriac workers.
 *
 * Only one worker sends the query, when a new worker joins and every few minutes. Each worker reads the stored results
 * to find out whether it is the only consumer of its queues.
 */
import type { Channel } from '../../broker/channel.ts';
import { backlogOwner } from '../../broker/base/keys.ts';
import type { NeighbourMemory } from '../../broker/control/neighbour-memory.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { Answers } from './broadcast-request.ts';

export interface CensusOptions {
  readonly nodename: string;
  readonly channel: Pick<Channel, 'queues'>;
  readonly memory: NeighbourMemory;
  readonly memorySeconds: number;
  /** Broadcasts a remote control command to all workers and returns their replies. */
  readonly ask: (method: string, args: Readonly<Record<string, unknown>>) => Promise<Answers>;
  readonly signal: AbortSignal;
}

/**
 * Delay before querying a worker that has just joined, because it sends worker-online shortly before it can reply to
 * commands.
 */
const JOINING_MS = 3000;
/** Maximum time for which the query is postponed while more workers keep joining. */
const MOST_JOINING_MS = 30_000;
/** How long to wait for another worker's query to finish. This is longer than the query timeout. */
const ASKING_MS = 2000;
/**
 * Placeholder name for workers that received the query but did not reply, and so may consume any queue. It is not a
 * valid node name.
 */
const SILENT = '?';

export class Census {
  readonly #options: CensusOptions;
  #isAlone = false;
  #newcomers = 0;
  #meeting: Promise<void> | undefined;

  constructor(options: CensusOptions) {
    this.#options = options;
  }

  /** True if no other worker consumes any of this worker's queues. False while that is not known for certain. */
  get isAlone(): boolean {
    return this.#isAlone;
  }

  /**
   * Queries all workers for their queues and tasks, and stores the results in Redis. @returns true if every worker
   * replied.
   */
  async take(): Promise<boolean> {
    const { ask, memory, channel } = this.#options;
    const [registered, consumed] = await Promise.all([ask('registered', { builtins: true }), ask('active_queues', {})]);
    const found = new Map<string, { workers: string[]; tasks: Set<string> }>();
    for (const [node, answer] of consumed.replies) {
      for (const queue of queueNames(answer)) {
        const { workers, tasks } = found.get(queue) ?? { workers: [], tasks: new Set<string>() };
        workers.push(node);
        for (const task of taskNames(registered.replies.get(node))) tasks.add(task);
        found.set(queue, { workers, tasks });
      }
    }
    for (const [queue, { workers, tasks }] of found) await memory.remember(queue, workers, [...tasks]);
    const isComplete = registered.isComplete && consumed.isComplete;
    if (isComplete) await memory.forget(channel.queues, SILENT);
    else for (const queue of channel.queues) await memory.remember(queue, [SILENT]);
    return isComplete;
  }

  /** Refreshes this worker's own entries in Redis, and queries the other workers if the periodic query is due. */
  async keep(): Promise<void> {
    const { memory, memorySeconds, channel, nodename } = this.#options;
    for (const queue of channel.queues) await memory.remember(queue, [nodename]);
    if (await memory.mayAsk('regular', memorySeconds / 4)) await this.take();
    await this.look();
  }

  /** Updates `isAlone` from the list of workers stored in Redis. */
  async look(): Promise<void> {
    const { memory, channel, nodename } = this.#options;
    const workers = await memory.workers(channel.queues);
    this.#isAlone = workers.includes(nodename) && workers.every((name) => name === nodename);
  }

  /** Called when another worker joins. Schedules a query; workers that join at about the same time share one query. */
  joined(): Promise<void> {
    this.#isAlone = false;
    this.#newcomers += 1;
    return (this.#meeting ??= this.#meet());
  }

  async #meet(): Promise<void> {
    const { memory, signal } = this.#options;
    const end = performance.now() + MOST_JOINING_MS;
    for (let known = 0; known < this.#newcomers && performance.now() < end && !signal.aborted;) {
      known = this.#newcomers;
      await sleep(JOINING_MS, signal);
    }
    this.#meeting = undefined;
    if (signal.aborted) return;
    if (await memory.mayAsk('joined', JOINING_MS / 1000)) await this.take();
    // Another worker is already sending the query, so wait for its results.
    else await sleep(ASKING_MS, signal);
    await this.look();
  }

  /**
   * Removes a stopped worker from the stored results. Called for this worker, and for a peer that announced its
   * shutdown.
   */
  async left(node: string): Promise<void> {
    const { memory, channel } = this.#options;
    await memory.forget(channel.queues, node);
    await this.look();
  }
}

/** Extracts the task names from a reply to `registered`, whose items look like `name` or `name [rate_limit=10/m]`. */
function taskNames(answer: unknown): string[] {
  if (!Array.isArray(answer)) return [];
  return answer.filter((line) => typeof line === 'string').map((line) => line.replace(/ \[[^\]]*\]$/u, ''));
}

function queueNames(answer: unknown): string[] {
  if (!Array.isArray(answer)) return [];
  return answer
    .map((queue: { readonly name?: unknown } | null) => queue?.name)
    .filter((name) => typeof name === 'string')
    .filter((name) => backlogOwner(name) === null);
}
