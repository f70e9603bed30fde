/**
 * Uses remote control to discover which other workers consume this worker's queues, and which tasks they have
 * registered. The results are stored in Redis and shared by all celeriac workers.
 *
 * Only one worker sends the query, when a new worker joins and every few minutes. Each worker reads the stored results
 * to find out whether it is the only consumer of its queues.
 */
import type { Channel } from '../../broker/channel.ts';
import { backlogOwner } from '../../broker/base/keys.ts';
import type { PeerRegistry } from '../../broker/control/neighbour-memory.ts';
import { ANY_PYTHON_TASK } from '../../broker/holding/needs.ts';
import { UNRESPONSIVE } from '../../broker/places/python-consumers.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { BroadcastReplies } from './broadcast-request.ts';

export interface TaskDiscoveryOptions {
  readonly nodename: string;
  readonly channel: Pick<Channel, 'queues'>;
  readonly memory: PeerRegistry;
  readonly memorySeconds: number;
  /** Broadcasts a remote control command to all workers and returns their replies. */
  readonly ask: (method: string, args: Readonly<Record<string, unknown>>) => Promise<BroadcastReplies>;
  /** Called whenever another worker replies under this worker's node name. */
  readonly onNamesake: () => void;
  readonly signal: AbortSignal;
}

export interface Discovered {
  /** True if every worker replied. */
  readonly isComplete: boolean;
  /** The other workers that replied and the tasks that they have, by queue. */
  readonly queues: ReadonlyMap<string, { readonly workers: readonly string[]; readonly tasks: ReadonlySet<string> }>;
}

/**
 * Delay before querying a worker that has just joined, because it sends worker-online shortly before it can reply to
 * commands.
 */
const JOIN_DELAY_MS = 3000;
/** Maximum time for which the query is postponed while more workers keep joining. */
const MAX_JOIN_DELAY_MS = 30_000;
/** How long to wait for another worker's query to finish. This is longer than the query timeout. */
const QUERY_WAIT_MS = 2000;

export class TaskDiscovery {
  readonly #options: TaskDiscoveryOptions;
  #isAlone = false;
  #hasNamesake = false;
  #joinCount = 0;
  #pendingQuery: Promise<void> | undefined;

  constructor(options: TaskDiscoveryOptions) {
    this.#options = options;
  }

  /** True if no other worker consumes any of this worker's queues. False while that is not known for certain. */
  get isAlone(): boolean {
    return this.#isAlone;
  }

  /** True if another worker replied to the last query under this worker's node name, and has not left since. */
  get hasNamesake(): boolean {
    return this.#hasNamesake;
  }

  /** Queries all workers for their queues and tasks, and stores the results in Redis. */
  async discover(): Promise<Discovered> {
    const { ask, memory, channel, nodename, onNamesake } = this.#options;
    const celeriacWorkers = await this.#otherCeleriacWorkers();
    const [registered, consumed] = await Promise.all([ask('registered', { builtins: true }), ask('active_queues', {})]);
    this.#hasNamesake = consumed.replies.has(nodename);
    if (this.#hasNamesake) onNamesake();
    const pythonWorkers = await this.#pythonWorkers([...consumed.replies.keys()], celeriacWorkers);
    const found = new Map<string, { workers: string[]; tasks: Set<string> }>();
    for (const [node, reply] of consumed.replies) {
      for (const queue of queueNames(reply)) {
        const { workers, tasks } = found.get(queue) ?? { workers: [], tasks: new Set<string>() };
        workers.push(node);
        for (const task of registeredNames(registered.replies.get(node))) tasks.add(task);
        if (pythonWorkers.includes(node)) tasks.add(ANY_PYTHON_TASK);
        found.set(queue, { workers, tasks });
      }
    }
    for (const [queue, { workers, tasks }] of found) {
      await memory.remember(queue, workers, [...tasks]);
      const reported = workers
        .filter((node) => pythonWorkers.includes(node))
        .flatMap((node) => [ANY_PYTHON_TASK, ...registeredNames(registered.replies.get(node))]);
      await memory.rememberPythonTasks(queue, [...new Set(reported)]);
    }
    await memory.rememberPythonQueues(
      [...found].flatMap(([queue, { tasks }]) => (tasks.has(ANY_PYTHON_TASK) ? [queue] : [])),
    );
    const isComplete = registered.isComplete && consumed.isComplete;
    if (isComplete) await memory.forget(channel.queues, UNRESPONSIVE);
    else for (const queue of channel.queues) await memory.remember(queue, [UNRESPONSIVE]);
    return { isComplete, queues: found };
  }

  /** @param before - the celeriac workers from before the query, some of which may have stopped since their reply */
  async #pythonWorkers(replied: readonly string[], before: readonly string[]): Promise<string[]> {
    const others = replied.filter((node) => !before.includes(node));
    const after = others.length === 0 ? [] : await this.#otherCeleriacWorkers();
    return others.filter((node) => !after.includes(node));
  }

  /** Returns the names of the other celeriac workers, which include this worker's name if one of them shares it. */
  async #otherCeleriacWorkers(): Promise<string[]> {
    const { memory, nodename } = this.#options;
    const names = await memory.celeriacWorkers();
    const own = names.indexOf(nodename);
    return names.filter((_name, i) => i !== own);
  }

  /**
   * Records in Redis that this worker still consumes its queues, and queries the other workers if the periodic query is
   * due.
   */
  async refresh(): Promise<void> {
    const { memory, memorySeconds, channel, nodename } = this.#options;
    for (const queue of channel.queues) await memory.remember(queue, [nodename]);
    if (await memory.shouldDiscover('regular', memorySeconds / 4)) await this.discover();
    await this.updateIsAlone();
  }

  /** Updates `isAlone` from the list of workers stored in Redis. */
  async updateIsAlone(): Promise<void> {
    const { memory, channel, nodename } = this.#options;
    const workers = await memory.workers(channel.queues);
    this.#isAlone = workers.includes(nodename) && workers.every((name) => name === nodename);
  }

  /** Called when another worker joins. Schedules a query; workers that join at about the same time share one query. */
  joined(): Promise<void> {
    this.#isAlone = false;
    this.#joinCount += 1;
    return (this.#pendingQuery ??= this.#queryAfterJoins());
  }

  async #queryAfterJoins(): Promise<void> {
    const { memory, signal } = this.#options;
    const end = performance.now() + MAX_JOIN_DELAY_MS;
    for (let known = 0; known < this.#joinCount && performance.now() < end && !signal.aborted;) {
      known = this.#joinCount;
      await sleep(JOIN_DELAY_MS, signal);
    }
    this.#pendingQuery = undefined;
    if (signal.aborted) return;
    if (await memory.shouldDiscover('joined', JOIN_DELAY_MS / 1000)) await this.discover();
    // Only one worker asks the others for their queues and tasks, and this time it is another one. Give it time to
    // store the replies in Redis, from where `updateIsAlone` reads them.
    else await sleep(QUERY_WAIT_MS, signal);
    await this.updateIsAlone();
  }

  /**
   * Removes a stopped worker from the stored results. Called for this worker, and for a peer that announced its
   * shutdown.
   */
  async left(node: string): Promise<void> {
    const { memory, channel, nodename } = this.#options;
    if (node === nodename) this.#hasNamesake = false;
    await memory.forget(channel.queues, node);
    await this.updateIsAlone();
  }
}

function queueNames(reply: unknown): string[] {
  if (!Array.isArray(reply)) return [];
  return reply
    .map((queue: { readonly name?: unknown } | null) => queue?.name)
    .filter((name) => typeof name === 'string')
    .filter((name) => backlogOwner(name) === null);
}
