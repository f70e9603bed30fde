/**
 * The fetcher's interface to the wait lists, which src/limits implements. Wait lists contain messages that have left
 * their queue and wait for a limit or for fair scheduling. They may start earlier than their score in `unacked_index`
 * suggests. The fetcher requests them when the worker has capacity.
 */
export interface WaitListSource {
  /**
   * Earliest time at which a waiting message may start, in Unix milliseconds. Infinity means to wait for a
   * notification.
   */
  readonly dueAt: number;
  /** Number of waiting messages that this worker could start right now. */
  readonly capacity: number;
  /**
   * Queues that use fair scheduling. They are drained into wait lists even when no slot is free, because the scheduler
   * must see all messages to choose the next one.
   */
  readonly fairQueues: ReadonlySet<string>;
  /** Number of messages taken from fair-scheduled queues that are not in a wait list yet. */
  readonly fairPending: number;
  /**
   * JSON object keyed by the names of tasks that usually have to wait, and so need no slot on arrival. '' if there are
   * none.
   */
  readonly limited: string;
  /**
   * Returns true if a limit or fair scheduling applies to the task in this queue, so that its messages may have to
   * wait.
   */
  mayDelay(task: string, queue: string): boolean;
  /**
   * Takes the waiting messages that may start now, and makes `instance` their owner. Earlier entries of `queues` are
   * served first.
   */
  take(instance: string, queues: readonly string[], limit: number, maxBytes: number): Promise<readonly StartedEntry[]>;
  /** Performs periodic maintenance of the limits. Called after each check for dead workers. */
  maintain(): Promise<void>;
}

export interface StartedEntry {
  readonly field: string;
  readonly queue: string;
  /** The raw value of the entry in `unacked`. */
  readonly entry: string;
  /**
   * The permit to release when the task finishes. Null if the message got no permit, because it has expired or no
   * worker runs its task.
   */
  readonly permit: string | null;
}
