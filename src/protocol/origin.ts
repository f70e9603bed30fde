/** The reasons for which a task message is sent, and the headers that record them (features/admission/worker/continuation.ts). */

/** Why a message was sent. */
export type Origin =
  | 'call'
  | 'retry'
  /**
   * The message is, belongs to or follows a replacement; Celery's headers do not say which. It continues a task only
   * where a resource is still recorded under its id, or under a unique key that a replaced task had (replaced-keys.ts).
   * It is an ordinary call otherwise.
   */
  | 'replacement'
  | 'resume'
  /** A rerun of a failed task, or a restart of a job. */
  | 'rerun';

/** Header that is true for the rerun of a failed task, and for the restart of a job. */
export const RERUN_HEADER = 'celeriac_rerun';

/** Header that is true for a replacement that has the same unique key as the task that it replaces. */
export const SAME_KEY_HEADER = 'celeriac_same_key';
