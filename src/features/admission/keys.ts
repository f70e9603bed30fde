/**
 * The Redis keys of limits, unique tasks and debounce. lua/keys.lua repeats the names that scripts build themselves.
 * Wait lists and positions are part of a message's place, so their keys are in BrokerKeys.
 *
 * A limit key is the unit that a concurrency or rate limit counts: a task or queue, plus the value of the limit's `by`
 * argument. A unique key `k` is the string by which the task option `unique` detects duplicate calls.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';

export const admissionKeys = {
  /** Hash of the definitions of concurrency and rate limits, by limit name. */
  limits: ({ own }: BrokerKeys): string => `${own}limits`,
  /** Hash that records, for each task that a worker process is running, which limits the task counts against. */
  permits: ({ own }: BrokerKeys, instance: string): string => `${own}slots:${instance}`,
  /** String with the number of running tasks for a limit key. */
  running: ({ own }: BrokerKeys, limitKey: string): string => `${own}running:${limitKey}`,
  /** String with the earliest time at which a rate limit allows another task with this limit key to start. */
  rate: ({ own }: BrokerKeys, limitKey: string): string => `${own}rate:${limitKey}`,
  /** Sorted set of the limit keys whose rate a snooze has postponed, scored by the end of the postponement. */
  postponed: ({ own }: BrokerKeys): string => `${own}postponed`,
  /**
   * Hash, by task id, of the `keepOrder` tasks that are between attempts. They still count against their limit, so that
   * later tasks cannot overtake them.
   */
  retained: ({ own }: BrokerKeys): string => `${own}kept`,
  /** Sorted set of the task ids in `retained`, scored by when to check next that the task's message still exists. */
  retainedChecks: ({ own }: BrokerKeys): string => `${own}kept-checks`,
  /** Set of the ids of the worker processes that may be running tasks that count against a limit. */
  permitOwners: ({ own }: BrokerKeys): string => `${own}slot-owners`,
  /**
   * Pub/sub channel on which a worker announces that a limit now lets a waiting message start, when it is too busy to
   * run the message itself.
   */
  opened: ({ own }: BrokerKeys): string => `${own}opened`,
  /** Hash that maps each unique key to the task that currently has it. */
  uniques: ({ own }: BrokerKeys): string => `${own}uniques`,
  /** String that records the last task that had the unique key `k`. */
  unique: ({ own }: BrokerKeys, k: string): string => `${own}unique:${k}`,
  /** Hash of the messages that wait until another task releases the unique key `k`. */
  waitingUnique: ({ own }: BrokerKeys, k: string): string => `${own}waiting-unique:${k}`,
  /** String with the unique key that a message waits for. `field` is the message's field in `unacked`. */
  awaitedUnique: ({ own }: BrokerKeys, field: string): string => `${own}awaited-unique:${field}`,
  /** Hash that identifies the message of the latest call with this debounce name, and says when it is due. */
  debounce: ({ own }: BrokerKeys, name: string): string => `${own}debounce:${name}`,
  /** Sorted set of the `debounce` keys whose call no celeriac worker has started, scored by when it is due. */
  debounced: ({ own }: BrokerKeys): string => `${own}debounced`,
};
