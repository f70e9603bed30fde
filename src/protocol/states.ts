/**
 * Celery's task states. Counterpart: celery/states.py, 5.6.3. Any other string is a valid custom state, which never
 * counts as ready.
 */

export const PENDING = 'PENDING';
export const RECEIVED = 'RECEIVED';
export const STARTED = 'STARTED';
export const SUCCESS = 'SUCCESS';
export const FAILURE = 'FAILURE';
export const REVOKED = 'REVOKED';
export const REJECTED = 'REJECTED';
export const RETRY = 'RETRY';
export const IGNORED = 'IGNORED';

/** Final states. A result in one of these states no longer changes and has a `date_done`. */
export const READY_STATES: ReadonlySet<string> = new Set([SUCCESS, FAILURE, REVOKED]);
/** States in which the stored `result` is an exception. For RETRY it can also be null. */
export const EXCEPTION_STATES: ReadonlySet<string> = new Set([RETRY, FAILURE, REVOKED]);
/**
 * States in which no worker is running the task, so a revoke can still prevent it. Counterpart: _revoke of
 * celery/worker/control.py, 5.7.0.
 */
export const WAITING_STATES: ReadonlySet<string> = new Set([PENDING, RECEIVED, RETRY, REJECTED]);
/** States for which `get()` throws the task's error. */
export const PROPAGATE_STATES: ReadonlySet<string> = new Set([FAILURE, REVOKED]);

const PRECEDENCE: ReadonlyMap<string, number> = new Map([
  [SUCCESS, 0],
  [FAILURE, 1],
  [REVOKED, 3],
  [STARTED, 4],
  [RECEIVED, 5],
  [REJECTED, 6],
  [RETRY, 7],
  [PENDING, 8],
]);

/** Custom states rank after FAILURE and before REVOKED. */
const CUSTOM_STATE_PRECEDENCE = 2;

/**
 * Returns the rank of a state. A lower number means a more advanced state, which wins if two reports about a task
 * conflict.
 */
export function precedence(state: string): number {
  return PRECEDENCE.get(state) ?? CUSTOM_STATE_PRECEDENCE;
}
