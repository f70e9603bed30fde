/**
 * The interface to the wait lists, which admission implements. Wait lists contain messages that have left
 * their queue and wait for a concurrency or rate limit, or for fair scheduling. The fetcher requests them when the
 * worker has capacity. Their score in `unacked_index` does not say when they are due: they may start earlier.
 */
export interface WaitListSource {
  /**
   * Earliest time at which a waiting message may start, in Unix milliseconds. Infinity if no time is known, in which
   * case the worker waits to be notified that a limit has room.
   */
  readonly dueAt: number;
  /** Number of waiting messages that this worker could start right now. */
  readonly capacity: number;
  /**
   * Queues that use fair scheduling. Their messages are moved into wait lists even while the worker is fully busy,
   * because the scheduler must see all messages to choose the next one.
   */
  readonly fairQueues: ReadonlySet<string>;
  /**
   * Number of messages that this worker has popped from queues with fair scheduling, but has not yet handed to the
   * scheduler's lists in Redis.
   */
  readonly fairPending: number;
  /**
   * JSON object keyed by the names of tasks that usually have to wait for a limit, or '' if there are none. Fetching
   * their messages does not use up the worker's free capacity.
   */
  readonly limited: string;
  /**
   * Returns true if a limit or fair scheduling applies to the task in this queue, so that its messages may have to
   * wait.
   */
  mayDelay(task: string, queue: string): boolean;
  /**
   * Takes the waiting messages that may start now, and makes the worker process `instance` their owner. Queues are
   * served in the order of `queues`.
   */
  take(instance: string, queues: readonly string[], limit: number, maxBytes: number): Promise<readonly StartedEntry[]>;
  /** Number of messages whose limit check in Redis is in progress. */
  readonly admitting: number;
  /** True if a message recently joined a wait list for lack of a free slot. Prefetching more is then pointless. */
  readonly isFull: boolean;
  /**
   * Number of messages that this worker fetched for its slots, and that joined a wait list although their limits allow a
   * start. They need the next free slots: a message from the queue would only join the wait list behind them.
   */
  readonly displaced: number;
  /** Checks whether waiting messages can start now. */
  poll(): void;
  /** Resolves when Redis has answered all limit checks. */
  idle(): Promise<void>;
  /** Releases the permit of a message that has not run, and does not retain it under `keepOrder`. */
  giveUpPermit(holder: { permit: string | null }): Promise<void>;
  /** Searches these queues' lists for the messages that have a permit reserved, so that waiting ones cannot start. */
  findAwaited?(queues: readonly string[]): Promise<readonly AwaitedMessage[]>;
  /** Called after each check for dead workers. Returns false if the limits are unused, so that `maintain` can wait. */
  needsMaintenance(check: MaintenanceCheck): boolean;
  /** Performs periodic maintenance of the limits. */
  maintain(): Promise<void>;
}

export interface MaintenanceCheck {
  /** True if messages of a consumed queue wait for a limit. */
  readonly hasWaiting: boolean;
  /** True if a worker's lease has expired. */
  readonly hasExpired: boolean;
  readonly hasSeenPython: boolean;
}

export interface StartedEntry {
  readonly field: string;
  readonly queue: string;
  /** The raw value of the entry in `unacked`. */
  readonly entry: string;
  /**
   * Identifies the task's share of its concurrency or rate limit, to be released when the task finishes. Null if the
   * message got no share, because it has expired or no worker runs its task.
   */
  readonly permit: string | null;
}

export interface AwaitedMessage {
  readonly queue: string;
  /** The full key of the list that contains the message. */
  readonly list: string;
  readonly task: string;
  readonly raw: string;
}
