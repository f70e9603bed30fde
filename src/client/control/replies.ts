/**
 * Types of the replies to inspect commands. Fields use the wire format's snake_case. Celery: worker/control.py, 5.6.3.
 */

/** A worker's description of a task. Celery: Request.info. */
export interface TaskInfo {
  /** The task's id, as in `AsyncResult.id`. */
  readonly id: string;
  /** The task's name, or its shadow name if it has one. */
  readonly name: string;
  /** The positional arguments, or their string form if `safe` was set. */
  readonly args: readonly unknown[] | string;
  /** The keyword arguments, or their string form if `safe` was set. */
  readonly kwargs: Readonly<Record<string, unknown>> | string;
  /** The task's registered name, even if it has a shadow name. */
  readonly type: string;
  /** The node name of the worker that has the task. */
  readonly hostname: string;
  /** Start time in seconds since the epoch, or null if the task has not started. */
  readonly time_start: number | null;
  /** True if the message has been acknowledged, so that it is not redelivered if the worker dies. */
  readonly acknowledged: boolean;
  /** The message's `exchange`, `routing_key`, `priority` and `redelivered` flag. */
  readonly delivery_info: Readonly<Record<string, unknown>>;
  /** The id of the process that runs the task, or null if the task has not started. */
  readonly worker_pid: number | null;
}

/** A task that waits for its ETA, as `scheduled()` reports it. */
export interface ScheduledInfo {
  /** The time at which the task is due, in ISO 8601 format. */
  readonly eta: string;
  /** The priority of the worker's timer, which is always 6. It is not the message's priority. */
  readonly priority: number;
  /** The task that is waiting. */
  readonly request: TaskInfo;
}

/** A queue that a worker consumes, as `activeQueues()` reports it. The other fields are kombu's. */
export interface QueueInfo {
  /** The name of the queue, as in the option `-Q`. */
  readonly name: string;
  /** The exchange to which the queue is bound. */
  readonly exchange: Readonly<Record<string, unknown>> & { readonly name: string; readonly type: string };
  /** The routing key of the queue's binding. */
  readonly routing_key: string;
  readonly [field: string]: unknown;
}

/** A worker's reply to `stats()`. */
export interface WorkerStats {
  /** Number of accepted tasks, by task name. */
  readonly total: Readonly<Record<string, number>>;
  /** The id of the worker's main process. */
  readonly pid: number;
  /** The worker's logical (Lamport) clock, as text. */
  readonly clock: string;
  /** Seconds since the worker started. A celeriac worker counts from the start of its process. */
  readonly uptime: number;
  /** The pool's details, such as `max-concurrency`. The fields depend on the pool. */
  readonly pool: Readonly<Record<string, unknown>>;
  /** The details of the broker connection, such as `hostname` and `port`. */
  readonly broker: Readonly<Record<string, unknown>>;
  /** Maximum number of unacknowledged messages that the worker takes, or 0 for no limit. */
  readonly prefetch_count: number;
  /**
   * The CPU time and memory that the process has used, as `getrusage` reports them. It is text if that is unavailable.
   */
  readonly rusage: Readonly<Record<string, unknown>> | string;
  readonly [field: string]: unknown;
}

/** A command's reply: `ok` on success, or `error` with the reason for the failure. */
export type CommandReply =
  | {
      /** The command's message or data. */
      readonly ok: unknown;
    }
  | {
      /** The reason why the command failed. */
      readonly error: string;
    };

/**
 * Replies keyed by node name. A worker whose command failed replies with `{ error }`. Inspect methods return null
 * instead if no worker replied in time.
 */
export type ByNode<Reply> = Readonly<Record<string, Reply>>;
