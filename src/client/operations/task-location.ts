/** Types for the result of `app.why(id)`, which reports where a task is and what it is waiting for. */
import type { SearchProgress } from '../../broker/places/search.ts';
import type { HistoryState } from '../../history/record.ts';
import type { TASK_PLACES } from './task-places.ts';

export type TaskPlace = (typeof TASK_PLACES)[number];

/** The reason why a task is waiting. */
export type WaitsFor =
  /**
   * No worker is consuming the task's queue. If `needs` is set, the queue has workers, but none of them has this task:
   * it waits for a Python worker (`python`), or for any worker that has it (`other`).
   */
  | { readonly kind: 'consumer'; readonly needs?: 'python' | 'other' }
  /** The task is waiting for a free worker slot, behind the tasks ahead of it. */
  | { readonly kind: 'slot' }
  /** The task is waiting for its ETA, its next retry or the end of its debounce period. */
  | { readonly kind: 'time'; readonly until: Date }
  /** The task's queue is paused and must be resumed. */
  | { readonly kind: 'queue-resume' }
  /** The task is a job (a pausable task) that was paused and must be resumed. */
  | { readonly kind: 'job-resume' }
  /** The task's message must be recovered from a dead or unresponsive worker. */
  | { readonly kind: 'recovery' }
  /**
   * The task option `fairBy` serves the values of one argument round-robin, and the task is waiting for the turn of its
   * value, `key`.
   */
  | { readonly kind: 'turn'; readonly key: string | null }
  | {
      readonly kind: 'limit';
      /**
       * `permit`: the limit allows no start now. `token`: the task waits for its `rateLimit`, and `name` is
       * `rateLimit/<task>`. `unsorted`: with `keepOrder`, a worker has taken an earlier message that may have the same key.
       */
      readonly reason: 'permit' | 'token' | 'unsorted';
      readonly name: string;
      /** The value of the task argument by which the limit is counted (its `by` option), such as a customer id. */
      readonly key: string | null;
      readonly concurrency: number | null;
      readonly running: number;
      /** Number of permits that are kept for tasks that are not running, such as a task that waits for its retry. */
      readonly reserved: number;
      /** Up to 10 of the tasks that have a permit, the reserved ones first. */
      readonly holders: readonly { readonly taskId: string | null; readonly state: 'running' | 'reserved' }[];
      readonly rate: string | null;
    }
  /** Another task has the same unique key and must finish first. */
  | { readonly kind: 'unique'; readonly key: string; readonly holder: string | null }
  /** The task has not been sent yet. It is sent when the preceding task, `taskId`, finishes. */
  | { readonly kind: 'task'; readonly taskId: string }
  | {
      readonly kind: 'chord';
      readonly groupId: string;
      /** Number of tasks in the chord's header, or null if the result backend does not count them. */
      readonly size: number | null;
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

export interface Whereabouts {
  readonly taskId: string;
  readonly taskName: string | null;
  readonly place: TaskPlace;
  /** One sentence that says where the task is and what it is waiting for. */
  readonly summary: string;
  /** A suggested action, or null if none is needed. */
  readonly advice: string | null;
  /** The Celery state in the result backend, or null if there is none. It is PENDING if nothing is stored. */
  readonly state: string | null;
  /** The task's state according to all sources, as the history shows it. Null if no source knows the task. */
  readonly taskState: HistoryState | null;
  /** One sentence that says how `taskState` is known, unless an event has reported it. */
  readonly note: string | null;
  /** The error of a failed task, with secrets masked. */
  readonly exception: string | null;
  readonly queue: string | null;
  /**
   * Number of messages ahead of the task in its queue, or among those that wait for the same concurrency or rate limit.
   */
  readonly ahead: number | null;
  /** The workers that consume the task's queue, or null if the task is not waiting for a worker. */
  readonly consumers: readonly string[] | null;
  /** The worker that has the task. `isAlive` is null if it does not reply, and is not known to be dead. */
  readonly worker: { readonly name: string; readonly isAlive: boolean | null } | null;
  readonly waitsFor: WaitsFor | null;
  /** Set if the task's message still exists but will be discarded by the worker that receives it. */
  readonly willBeDiscarded: 'revoked' | 'expired' | null;
  readonly deadLetter: { readonly id: string; readonly reason: string } | null;
  /** If the task is a job that was resumed under a new id, that id. */
  readonly resumedAs: string | null;
  /** The searches that stopped at `maxMessages` before reaching the end of a list. */
  readonly gaveUp: readonly SearchProgress[];
}

/** The collected facts about a task, from which `summary` and `advice` are generated. */
export type Facts = Omit<Whereabouts, 'summary' | 'advice'>;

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
