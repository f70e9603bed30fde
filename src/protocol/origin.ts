/** The reasons for which a task message is sent, and the headers that record them (features/admission/worker/continuation.ts). */

/** Why a message was sent. */
export type Origin =
  | 'call'
  /** A retry or a snooze. */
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

/** Header that is true after `task.snooze()`, which leaves `retries` unchanged. */
export const SNOOZED_HEADER = 'celeriac_snoozed';

/** Header with the hash of a call's first attempt, to which its stored steps belong (features/jobs/store/call.ts). */
export const CALL_HEADER = 'celeriac_call';

/**
 * Returns true if an earlier attempt has sent the message, by a retry or a snooze. A snooze always sets an ETA, so its
 * header has no effect in a message that was reset to a first attempt (first-attempt.ts).
 *
 * @param custom - the custom headers, if `headers` does not have them
 */
export function isLaterAttempt(
  headers: { readonly retries?: unknown; readonly eta?: unknown },
  custom: Readonly<Record<string, unknown>> = headers,
): boolean {
  return Number(headers.retries ?? 0) > 0 || (headers.eta != null && custom[SNOOZED_HEADER] === true);
}
