/**
 * The interface of beat's schedulers. A scheduler stores the entries, sends the due ones and decides how long beat
 * sleeps. Counterpart: Scheduler of celery/beat.py.
 */
export interface Scheduler {
  /** The name that `celery beat` prints in its banner, such as `celery.beat.PersistentScheduler`. */
  readonly displayName: string;
  /** Additional lines for the startup banner, such as the location of the schedule: `db -> celerybeat-schedule`. */
  readonly info: string;
  /** Maximum sleep between two ticks. */
  readonly maxIntervalSeconds: number;
  /** Loads the entries and their stored state. Rejects if they cannot be read. */
  open(): Promise<void>;
  /** Sends the tasks that are due. @returns the number of seconds until the next tick. */
  tick(): Promise<number>;
  /** Returns the state of the entries. Omitted by a scheduler that keeps it in Redis, where a manager can read it. */
  status?(): EntryStatus[];
  /** Writes any unsaved state and releases locks and connections. Idempotent. */
  close(): Promise<void>;
}

/** An entry as the console shows it. Times are in Unix milliseconds, and null if they are unknown. */
export interface EntryStatus {
  readonly name: string;
  readonly task: string;
  readonly schedule: string;
  readonly lastRunAt: number | null;
  readonly dueAt: number | null;
}
