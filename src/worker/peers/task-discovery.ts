/**
 * Finds out by remote control which other workers consume this worker's queues, and which tasks they run. The answers are kept
 * in Redis for all celeriac workers.
 *
 * One worker asks for all: when another worker joins, and every few minutes. Each worker reads the stored answers to know
 * whether it is alone on its queues.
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
  /** Asks all workers a question of remote control. */
  readonly ask: (method: string, args: Readonly<Record<string, unknown>>) => Promise<Answers>;
  readonly signal: AbortSignal;
}

/** A worker sends worker-online a little before it answers commands. */
const JOINING_MS = 3000;
/** The longest delay of the question while further workers keep joining. */
const MOST_JOINING_MS = 30_000;
/** Longer than any question takes. */
const ASKING_MS = 2000;
/** Stands for the workers that got the question and did not reply, which may consume any queue. No node has this name. */
const SILENT = '?';

export class Census {
  readonly #options: CensusOptions;
  #isAlone = false;
  #newcomers = 0;
  #meeting: Promise<void> | undefined;

  constructor(options: CensusOptions) {
    this.#options = options;
  }

  /** Whether no other worker consumes any of this worker's queues. False while that is uncertain. */
  get isAlone(): boolean {
    return this.#isAlone;
  }

  /** Asks all workers. @returns whether each has replied */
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

  /** Refreshes the stored answers, including this worker's own. */
  async keep(): Promise<void> {
    const { memory, memorySeconds, channel, nodename } = this.#options;
    for (const queue of channel.queues) await memory.remember(queue, [nodename]);
    if (await memory.mayAsk('regular', memorySeconds / 4)) await this.take();
    await this.look();
  }

  /** Reads the stored workers. */
  async look(): Promise<void> {
    const { memory, channel, nodename } = this.#options;
    const workers = await memory.workers(channel.queues);
    this.#isAlone = workers.includes(nodename) && workers.every((name) => name === nodename);
  }

  /** Another worker has joined. Workers that join together are asked with one question. */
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
    // Another worker is asking.
    else await sleep(ASKING_MS, signal);
    await this.look();
  }

  /** A worker has stopped: this one, or another that said so. */
  async left(node: string): Promise<void> {
    const { memory, channel } = this.#options;
    await memory.forget(channel.queues, node);
    await this.look();
  }
}

/** Of an answer to `registered`: `name`, or `name [rate_limit=10/m]`. */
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
