/**
 * Records in Redis which workers consume each queue and which tasks they run. Tasks can then wait for a worker that is
 * restarting or busy, and one discovery request serves all celeriac workers.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { readMembers } from '../places/members.ts';
import { LIST_REMEMBERED, REMEMBER, FILTER_REMEMBERED } from './scripts.ts';
import { commandEvenIfFull } from '../../redis/memory/forced-writes.ts';

/** Maximum number of names per script call. */
const CHUNK = 1000;
/** Maximum number of queues that are remembered as Python's. Those seen longest ago are forgotten first. */
const MAX_PYTHON_QUEUES = 10_000;
/** How long a task counts as Python's after a Python worker has last reported it. */
const PYTHON_TASK_SECONDS = 7 * 86_400;
/** Stands for all broadcast queues, to which kombu gives a new name at each start of a worker. */
export const ANY_BROADCAST_QUEUE = 'bcast.';

export class PeerRegistry {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #seconds: number;

  /** @param seconds - how long a worker or task name is kept. */
  constructor(redis: RedisPort, keys: BrokerKeys, seconds: number) {
    this.#redis = redis;
    this.#keys = keys;
    this.#seconds = seconds;
  }

  /** Records that `workers` consume `queue` and can run `tasks`. */
  async remember(queue: string, workers: readonly string[], tasks: readonly string[] = []): Promise<void> {
    const keys = this.#keys;
    await REMEMBER.run(this.#redis, keys, keys.workers(queue), this.#seconds, workers);
    await this.#add(keys.tasks(queue), this.#seconds, tasks);
  }

  /** Records that a Python worker of `queue` has reported `tasks`. */
  rememberPythonTasks(queue: string, tasks: readonly string[]): Promise<void> {
    const name = queue.startsWith(ANY_BROADCAST_QUEUE) ? ANY_BROADCAST_QUEUE : queue;
    return this.#add(this.#keys.pythonTasks(name), PYTHON_TASK_SECONDS, tasks);
  }

  /** Records that a worker no longer consumes these queues. Its task names are kept until they expire. */
  async forget(queues: readonly string[], worker: string): Promise<void> {
    await this.#redis.pipeline(queues.map((queue) => ['ZREM', this.#keys.workers(queue), worker] as const));
  }

  /** Records that a Python worker consumes these queues. This record does not expire. */
  async rememberPythonQueues(queues: readonly string[]): Promise<void> {
    const key = this.#keys.pythonQueues;
    const now = Math.floor(Date.now() / 1000);
    for (let i = 0; i < queues.length; i += CHUNK)
      await commandEvenIfFull(this.#redis, 'ZADD', key, ...queues.slice(i, i + CHUNK).flatMap((queue) => [now, queue]));
    if (queues.length > 0) await this.#redis.command('ZREMRANGEBYRANK', key, 0, -MAX_PYTHON_QUEUES - 1);
  }

  /** Returns true if a Python worker was ever seen to consume the queue. */
  async isPythonQueue(queue: string): Promise<boolean> {
    return (await this.#redis.command('ZSCORE', this.#keys.pythonQueues, queue)) !== null;
  }

  /** Returns the node names of the celeriac workers. Any other worker is a Python worker. */
  async celeriacWorkers(): Promise<string[]> {
    return (await readMembers(this.#redis, this.#keys)).map(({ node }) => node);
  }

  /** Returns the node names of the workers that consume any of these queues. */
  async workers(queues: readonly string[]): Promise<string[]> {
    const sets = queues.map((queue) => this.#keys.workers(queue));
    return sets.length === 0 ? [] : LIST_REMEMBERED.run(this.#redis, sets);
  }

  /** Returns the subset of `tasks` that a current or recent worker of `queue` can run. */
  known(queue: string, tasks: readonly string[]): Promise<string[]> {
    return this.#filter(this.#keys.tasks(queue), tasks);
  }

  /** Returns the subset of `tasks` that a Python worker of `queue` has reported in the last 7 days. */
  reportedByPython(queue: string, tasks: readonly string[]): Promise<string[]> {
    return this.#filter(this.#keys.pythonTasks(queue), tasks);
  }

  /**
   * Returns true if the caller should ask its peers for their tasks now. Only one worker gets true per `everySeconds`.
   */
  async shouldDiscover(trigger: 'joined' | 'regular' | 'awaited', everySeconds: number): Promise<boolean> {
    const ms = Math.max(1, Math.round(everySeconds * 1000));
    return (
      (await commandEvenIfFull(this.#redis, 'SET', this.#keys.discoveryThrottle(trigger), '1', 'NX', 'PX', ms)) === 'OK'
    );
  }

  async #add(key: string, seconds: number, tasks: readonly string[]): Promise<void> {
    for (let i = 0; i < tasks.length; i += CHUNK)
      await REMEMBER.run(this.#redis, this.#keys, key, seconds, tasks.slice(i, i + CHUNK));
  }

  async #filter(key: string, tasks: readonly string[]): Promise<string[]> {
    const known: string[] = [];
    for (let i = 0; i < tasks.length; i += CHUNK)
      known.push(...(await FILTER_REMEMBERED.run(this.#redis, key, tasks.slice(i, i + CHUNK))));
    return known;
  }
}
