/**
 * Types of the replies to inspect commands. Fields use the wire format's snake_case. Celery: worker/control.py, 5.6.3.
 */

/** A worker's description of a task. Celery: Request.info. */
export interface TaskInfo {
  readonly id: string;
  /** The task's name, or its shadow name if it has one. */
  readonly name: string;
  /** The positional arguments, or their string form if `safe` was set. */
  readonly args: readonly unknown[] | string;
  readonly kwargs: Readonly<Record<string, unknown>> | string;
  readonly type: string;
  readonly hostname: string;
  /** Start time in seconds since the epoch, or null if the task has not started. */
  readonly time_start: number | null;
  readonly acknowledged: boolean;
  readonly delivery_info: Readonly<Record<string, unknown>>;
  readonly worker_pid: number | null;
}

export interface ScheduledInfo {
  /** The time at which the task is due, in ISO 8601 format. */
  readonly eta: string;
  readonly priority: number;
  readonly request: TaskInfo;
}

export interface QueueInfo {
  readonly name: string;
  readonly exchange: Readonly<Record<string, unknown>> & { readonly name: string; readonly type: string };
  readonly routing_key: string;
  readonly [field: string]: unknown;
}

export interface WorkerStats {
  /** Number of accepted tasks, by task name. */
  readonly total: Readonly<Record<string, number>>;
  readonly pid: number;
  readonly clock: string;
  readonly uptime: number;
  readonly pool: Readonly<Record<string, unknown>>;
  readonly broker: Readonly<Record<string, unknown>>;
  readonly prefetch_count: number;
  readonly rusage: Readonly<Record<string, unknown>> | string;
  readonly [field: string]: unknown;
}

/** A command's reply: `ok` on success, or `error` with the reason for the failure. */
export type CommandReply = { readonly ok: unknown } | { readonly error: string };

/**
 * Replies keyed by node name. A worker whose command failed replies with `{ error }`. Inspect methods return null
 * instead if no worker replied in time.
 */
export type ByNode<Reply> = Readonly<Record<string, Reply>>;
