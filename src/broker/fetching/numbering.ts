/**
 * Gives the messages of `keepOrder` and `unique` tasks a position when they leave their list. Only a worker with such
 * tasks has a `Numbering`. See docs/contributing/adr/0013-positions.md.
 *
 * Redis cannot read a message's key, so a `keepOrder` message is *unsorted* from the moment it is taken until its
 * worker has passed it to the limits. No later ordered task of its queue and priority step starts in that time.
 * A message with a future ETA has that time as its position, and stays unsorted while it is parked.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import type { BrokerKeys } from '../base/keys.ts';
import type { Sources } from '../base/sources.ts';
import type { Delivery } from '../holding/delivery.ts';
import { pythonConsumers } from '../places/python-consumers.ts';
import { MOVE_PLAIN, PRUNE_UNSORTED, type NumberingRequest, type Treatment } from './scripts.ts';
import { spellings } from './skipped-tasks.ts';

/** The messages that need a position. */
export interface NumberingRules {
  /** By task name. */
  readonly tasks: ReadonlyMap<string, Treatment>;
  /** The queues whose own limit has `keepOrder`. */
  readonly orderedQueues: ReadonlySet<string>;
  /** For how long a Python worker counts as a consumer of a queue after it was last seen. */
  readonly memorySeconds: number;
}

export class Numbering {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #sources: Sources;
  readonly #rules: NumberingRules;
  readonly #hasOrderedTasks: boolean;
  /** The priority step of each priority from 0 to 9. */
  readonly #steps: readonly number[];
  #sharedWithPython: ReadonlySet<string> = new Set();
  #request: { readonly instance: string; readonly queues: readonly string[]; readonly json: string } | undefined;

  constructor(redis: RedisPort, keys: BrokerKeys, sources: Sources, rules: NumberingRules) {
    this.#redis = redis;
    this.#keys = keys;
    this.#sources = sources;
    this.#rules = rules;
    this.#steps = Array.from({ length: 10 }, (_, priority) => sources.stepOf(priority));
    this.#hasOrderedTasks = [...rules.tasks.values()].includes('ordered');
  }

  /** Returns the argument for the scripts that take messages. */
  requestFor(instance: string): string {
    const queues = this.#sources.consumed;
    if (this.#request?.instance !== instance || this.#request.queues !== queues)
      this.#request = { instance, queues, json: JSON.stringify(this.#buildRequest(instance, queues)) };
    return this.#request.json;
  }

  /** Returns true if the message may need a position, which only those scripts can give it. */
  appliesTo(task: unknown, queue: string): boolean {
    return typeof task !== 'string' || this.#rules.tasks.has(task) || this.#rules.orderedQueues.has(queue);
  }

  isOrdered(task: string, queue: string): boolean {
    return this.#rules.tasks.get(task) === 'ordered' || this.#rules.orderedQueues.has(queue);
  }

  /**
   * Returns true if an idle worker must not pop the next message of this list blindly. In an inbox, a message that
   * needs a position would have left its list without one.
   *
   * Not so if a Python worker consumes the queue. It keeps no order anyway, and its blocking pop would get every message.
   */
  mustPeek(list: string): boolean {
    const queue = this.#sources.queueOf(list);
    return (this.#rules.tasks.size > 0 || this.#rules.orderedQueues.has(queue)) && !this.#sharedWithPython.has(queue);
  }

  /**
   * Moves the next message of a list to its inbox, unless it needs a position.
   * @returns the message, or whether the list has one that must be taken instead
   */
  movePlain(port: RedisPort, instance: string, list: string): Promise<Buffer | boolean> {
    return MOVE_PLAIN.run(port, this.#keys, instance, list, this.#sources.queueOf(list), this.requestFor(instance));
  }

  /** Makes `delivery.markSorted` delete the record that the message may have as unsorted. */
  track(delivery: Delivery): void {
    const { queue, instance, field, position } = delivery;
    if (!this.#keepsOrder(queue)) return;
    // Errors can be ignored: `prune` deletes the record once this worker no longer holds the message.
    delivery.onSorted = () =>
      void this.#redis
        .pipeline([
          ['ZREM', this.#keys.unsortedSteps(queue), ...this.#steps.map((step) => `${step} ${position}`)],
          ['ZREM', this.#keys.unsorted(queue), `${instance} ${field}`],
        ])
        .catch(() => undefined);
  }

  /** Checks for Python workers, and deletes the records of unsorted messages that no longer exist. */
  async maintain(mayHavePython = true): Promise<void> {
    const { memorySeconds } = this.#rules;
    const shared = new Set<string>();
    for (const queue of this.#sources.consumed) {
      if (mayHavePython && (await pythonConsumers(this.#redis, this.#keys, queue, memorySeconds)).length > 0)
        shared.add(queue);
      await this.prune(queue);
    }
    this.#sharedWithPython = shared;
  }

  /**
   * Deletes the records of unsorted messages that no longer exist. A debounce, a purge or a Python worker can remove a
   * message without knowing of its record, so the workers that it holds up check it.
   */
  async prune(queue: string): Promise<void> {
    if (!this.#keepsOrder(queue)) return;
    while ((await PRUNE_UNSORTED.run(this.#redis, this.#keys, queue, this.#sources.listsOf([queue]))) > 0);
  }

  #keepsOrder(queue: string): boolean {
    return this.#hasOrderedTasks || this.#rules.orderedQueues.has(queue);
  }

  #buildRequest(instance: string, queues: readonly string[]): NumberingRequest {
    const { tasks, orderedQueues } = this.#rules;
    return {
      instance,
      prefix: this.#keys.own,
      counterKey: this.#keys.position,
      tasks: Object.fromEntries([...tasks].flatMap(([task, how]) => spellings(task).map((name) => [name, how]))),
      unnamed: this.#hasOrderedTasks ? 'ordered' : 'numbered',
      steps: this.#steps,
      queues: Object.fromEntries(
        queues.map((queue) => [
          JSON.stringify(queue),
          {
            unsortedKey: this.#keys.unsorted(queue),
            stepsKey: this.#keys.unsortedSteps(queue),
            isOrdered: orderedQueues.has(queue),
          },
        ]),
      ),
    };
  }
}
