/**
 * Defines when a task *continues*: one of its messages ends, and another carries on the same work. Only this file knows
 * how a message shows that. features/continuation applies it to a worker's requests.
 *
 *   event                 continues  next message's id           what it inherits
 *   retry, snooze         yes        the same                    position and unique key, if its key is the same
 *   suspension            yes        the same                    the same. It is a snooze that keeps its message (waits.ts)
 *   replace, by one task  yes        the same                    the same, and the permit
 *   replace, by a canvas  yes        the same, in the last part  the callers that wait for the outcome. A part with the
 *                                                                same unique key is next in line for that key
 *   pause and resume      yes        a new one                   position. The unique key is free during the pause
 *   rerun                 no         the same                    nothing
 *   restart               no         a new one                   nothing
 *
 * A rerun or restart is a new call that someone asked for explicitly. So it is never dropped as a duplicate, and it
 * never displaces another call.
 *
 * A redelivery is not a continuation, because it is the same message again.
 */
import type { TaskHeaders } from './task-message.ts';

type Fields = Readonly<Record<string, unknown>>;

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

/** Header with the hash of a call's first attempt, to which its stored steps belong (features/jobs/store/format/call.ts). */
export const CALL_HEADER = 'celeriac_call';

/**
 * Returns true if an earlier attempt has sent the message, by a retry or a snooze. A snooze always sets an ETA, so its
 * header has no effect in a message that was reset to a first attempt (first-attempt.ts).
 *
 * @param custom - the custom headers, if `headers` does not have them
 */
export function isLaterAttempt(headers: { retries?: unknown; eta?: unknown }, custom: Fields = headers): boolean {
  return Number(headers.retries ?? 0) > 0 || (headers.eta != null && custom[SNOOZED_HEADER] === true);
}

/** Returns true if the message takes over the unique key of the run that has sent it. */
export function inheritsKey(headers: { retries?: unknown; eta?: unknown }, custom: Fields = headers): boolean {
  return isLaterAttempt(headers, custom) || custom[SAME_KEY_HEADER] === true;
}

/** Returns undefined for a new call, and for a resume, which must be confirmed by the job's record. */
export function originByHeaders(headers: TaskHeaders): Origin | undefined {
  if (isLaterAttempt(headers, headers.custom)) return 'retry';
  if (headers.custom[RERUN_HEADER] === true) return 'rerun';
  return headers.replacedTaskNesting > 0 ? 'replacement' : undefined;
}

/** Returns true if a `RetryPlan` only interrupts its attempt: nothing has failed, and `retries` stays unchanged. */
export function isInterruption(plan: { readonly snooze?: unknown }): boolean {
  return plan.snooze !== undefined;
}

/** Returns the retry count and the custom headers of the message that a `RetryPlan` asks for. */
export function nextAttempt(
  plan: { readonly retries: number; readonly snooze?: unknown },
  { retries, custom }: TaskHeaders,
): Pick<TaskHeaders, 'retries' | 'custom'> {
  // The plan may come from a task that was called directly, which does not know this message's count.
  if (isInterruption(plan)) return { retries, custom: { ...custom, [SNOOZED_HEADER]: true } };
  return { retries: plan.retries, custom };
}

export function withoutOriginHeaders(custom: Fields): Fields {
  const names = [RERUN_HEADER, SAME_KEY_HEADER, SNOOZED_HEADER, CALL_HEADER];
  return Object.fromEntries(Object.entries(custom).filter(([name]) => !names.includes(name)));
}
