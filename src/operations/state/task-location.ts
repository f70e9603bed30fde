/** Types for the result of `app.why(id)`, which reports where a task is and what it is waiting for. */
import type { SearchProgress } from '../../broker/places/search.ts';
import type { HistoryState } from '../../features/history/record.ts';
import type { StateReason } from '../../features/history/verdict.ts';
import type { CountedPhrase } from '../base/counted-text.ts';
import type { TASK_PLACES } from '../base/task-places.ts';
import type { WaitingStep } from '../../protocol/waits.ts';

/**
 * Where `app.why()` has found a task. `limited` means that it waits for a limit, its turn or a unique key. `scheduled`
 * means that it waits for a time, or is a step of a workflow that has not been sent yet. `reserved` means that a worker
 * has taken it, and is not known to have started it or has died. A lost task is `unknown`.
 */
export type TaskPlace = (typeof TASK_PLACES)[number];

/** The reason why a task is waiting. */
export type WaitsFor =
  | {
      /** No worker that has the task is consuming its queue. A task that is parked or in a wait list needs a celeriac worker. */
      readonly kind: 'consumer';
      /**
       * Set if the queue has workers, but none of them has this task: it waits for a Python worker (`python`), or for
       * any worker that has it (`other`).
       */
      readonly needs?: 'python' | 'other';
      /** Set if the task needs a Python worker because celeriac cannot read its arguments, such as pickled objects. */
      readonly isUnreadable?: true;
    }
  | {
      /** The task is waiting for a free worker slot, behind the tasks ahead of it. */
      readonly kind: 'slot';
      /**
       * Set if no other reason was found, but the workers have not confirmed that they are full. Python workers do not
       * report that, so a `rate_limit` may be the reason too.
       */
      readonly isUnconfirmed?: true;
    }
  | {
      /** The task is waiting for its ETA, its next retry or the end of its debounce period. */
      readonly kind: 'time';
      /** The time at which the task is due. */
      readonly until: Date;
    }
  | {
      /** The task's queue is paused and must be resumed. */
      readonly kind: 'queue-resume';
    }
  | {
      /** The task is a job (a pausable task) that was paused and must be resumed. */
      readonly kind: 'job-resume';
    }
  | {
      /** The task's message must be recovered from a dead or unresponsive worker. */
      readonly kind: 'recovery';
    }
  | {
      /** The option `fairBy` serves the values of one argument round-robin, and the task is waiting for its turn. */
      readonly kind: 'turn';
      /** The value of the task's `fairBy` argument or header, masked if it is a secret. Null if it has none. */
      readonly key: string | null;
    }
  | {
      /** The task waits for a concurrency or rate limit. */
      readonly kind: 'limit';
      /**
       * `permit`: the limit allows no start now. `token`: the task waits for its `rateLimit`, and `name` is
       * `rateLimit/<task>`. `unsorted`: with `keepOrder`, a worker has taken an earlier message that may have the same key.
       */
      readonly reason: 'permit' | 'token' | 'unsorted';
      /** The name of the limit, which by default is the task's name. That of a queue is `queue/<queue>`. */
      readonly name: string;
      /** The task's value for the limit's `by`, such as a customer id, masked if it is a secret. Null without `by`. */
      readonly key: string | null;
      /** Maximum number of tasks that may run at the same time, or null if the limit has only a rate. */
      readonly concurrency: number | null;
      /** Number of running tasks that count against `concurrency`. It is 0 if the limit has only a rate. */
      readonly running: number;
      /** Number of permits that are kept for tasks that are not running, such as a task that waits for its retry. */
      readonly reserved: number;
      /** Up to 10 of the tasks that have a permit, the reserved ones first. */
      readonly holders: readonly { readonly taskId: string | null; readonly state: 'running' | 'reserved' }[];
      /** The limit's rate, such as `10/s`, or null if it has none. Also null if `reason` is `token`. */
      readonly rate: string | null;
      /** Set if a snooze with `postponeLimit` lets no task with this key start before that time. */
      readonly postponedUntil?: Date;
    }
  | {
      /** Another task has the same unique key and must release it first. */
      readonly kind: 'unique';
      /** The unique key that is in use: the task's name and, after a colon, its scope and `by` value if it has any. */
      readonly key: string;
      /** The id of the task that has the key, or that this call has joined. Null if it is not known. */
      readonly holder: string | null;
      /** True if the call waits for the outcome of `holder` (`onDuplicate: 'join'`), which may have released the key. */
      readonly isJoined?: true;
    }
  | {
      /** The task has not been sent yet. It is sent when the preceding task, `taskId`, finishes. */
      readonly kind: 'task';
      /** The id of the preceding task. */
      readonly taskId: string;
    }
  | {
      /** The task is the body of a chord whose header has not finished. */
      readonly kind: 'chord';
      /** The id of the group that is the chord's header. */
      readonly groupId: string;
      /** Number of tasks in the chord's header, or null if the result backend does not count them. */
      readonly size: number | null;
      /** Number of header tasks that have finished. */
      readonly ended: number;
      /**
       * The unfinished header tasks that some source names. Any others were not sent yet, were purged, or were taken
       * by a Python worker without `task_track_started`.
       */
      readonly missing: readonly {
        readonly taskId: string;
        readonly place: TaskPlace;
        readonly state: HistoryState | null;
      }[];
    };

/** An earlier task of a chain or chord, which holds up one that has not been sent. */
export interface Blocker {
  /** The id on which to act. For a resumed job, it is that of the job that continues it. */
  readonly taskId: string;
  /** The task's registered name, if it is known. */
  readonly taskName: string | null;
  /** The place of that task, such as `running` or `paused`. It is `ended` after a failure or revoke. */
  readonly place: TaskPlace;
  /** Its state according to all sources, or null if none has one. */
  readonly state: HistoryState | null;
  /** True if it is a job, which is resumed instead of rerun, and can be paused. */
  readonly isJob: boolean;
  /** If it is a finished job that was restarted, the id of the new job, after which the workflow does not go on. */
  readonly restartedAs?: string;
}

/** The answer of `app.why()`: where a task is, what it waits for, and what you can do about it. */
export interface Whereabouts {
  /** The task's id, as in `AsyncResult.id`. */
  readonly taskId: string;
  /** The task's registered name, if it is known. */
  readonly taskName: string | null;
  /** Its values for `celeriac_scope_headers`, if its message or its kept failure was found and has any. */
  readonly scope?: Readonly<Record<string, string>>;
  /** Where the task is, such as `queued` or `running`. */
  readonly place: TaskPlace;
  /** One sentence that says where the task is and what it is waiting for. */
  readonly summary: string;
  /** The numbers in `summary`, each with what it counts. */
  readonly counts: readonly CountedPhrase[];
  /** A suggested action, or null if there is none. */
  readonly advice: string | null;
  /**
   * The Celery state in the result backend, which is PENDING if nothing is stored. Null if there is no result backend,
   * or the stored result cannot be decoded.
   */
  readonly state: string | null;
  /** The task's state according to all sources, as the history shows it. Null if no source knows the task. */
  readonly taskState: HistoryState | null;
  /** One sentence that says how `taskState` is known, or why the task was revoked. Null if an event says it all. */
  readonly note: string | null;
  /** The meaning of `note` as a code, such as `purged` or `worker-died`. */
  readonly reason: StateReason | null;
  /** The error of a failed task, with secrets masked. */
  readonly exception: string | null;
  /** The queue of the task's message. Null if no message was found, as after the task was acknowledged. */
  readonly queue: string | null;
  /**
   * Number of messages ahead of the task in its queue, or among those that wait for the same concurrency or rate limit.
   * Null if it is in neither list.
   */
  readonly ahead: number | null;
  /** The workers that consume the task's queue, or null unless its message is waiting in Redis. */
  readonly consumers: readonly string[] | null;
  /**
   * The worker that has the task or, if `place` is `unknown`, that started it. `isAlive` is null if it does not reply,
   * and is not known to be dead.
   */
  readonly worker: { readonly name: string; readonly isAlive: boolean | null } | null;
  /** The reason why the task has not started, or null if it is not waiting or the reason is not known. */
  readonly waitsFor: WaitsFor | null;
  /**
   * Set if the task has not been sent, because an earlier task of its workflow is unfinished or has failed. A `FAILURE` and
   * its `exception` then come from that task.
   */
  readonly blockedBy?: Blocker;
  /** Set if the task is suspended: the first 100 of its steps that wait. `waitsFor` then has their earliest end, if any. */
  readonly waitingSteps?: readonly WaitingStep[];
  /** Set if the task's message still exists but will be discarded by the worker that receives it. */
  readonly willBeDiscarded: 'revoked' | 'expired' | null;
  /** If the task is a dead letter, the id to pass to `app.deadLetters` and the reason. */
  readonly deadLetter: { readonly id: string; readonly reason: string } | null;
  /** If the task is a job that was resumed under a new id, that id. */
  readonly resumedAs: string | null;
  /** If the task is a job that was restarted, the id of the new job. If it was paused, `resumedAs` has that id too. */
  readonly restartedAs?: string;
  /**
   * The searches that stopped at `maxMessages` before reaching the end of a list. Empty unless `place` is `unknown`.
   */
  readonly gaveUp: readonly SearchProgress[];
}

/** The collected facts about a task, from which `summary` and `advice` are generated. */
export type Facts = Omit<Whereabouts, 'summary' | 'counts' | 'advice'>;

/** Options of `app.why()`, which limit how long it searches. */
export interface WhyOptions {
  /** The queues to search. @defaultValue all queues */
  readonly queues?: readonly string[] | undefined;
  /** Maximum number of messages to scan in each list. @defaultValue 100000 */
  readonly maxMessages?: number | undefined;
  /** Seconds to wait for workers to reply. @defaultValue 1 */
  readonly timeout?: number | undefined;
  /** Called after each page of up to 1,000 messages. */
  readonly onProgress?: ((progress: SearchProgress) => void) | undefined;
}
