/**
 * Decides which task states are written to the result backend.
 * Counterparts: celery/app/trace.py (build_tracer, TraceInfo), celery/worker/request.py (store_errors), 5.6.3.
 */

export interface StorePolicy {
  /** The message's `ignore_result` header if present, or else the task's option. */
  readonly ignoreResult: boolean;
  readonly storeErrorsEvenIfIgnored: boolean;
}

/** These states appear only in events and inside the worker. Celery never stores them. */
const NEVER_STORED = new Set(['PENDING', 'RECEIVED', 'REJECTED', 'IGNORED']);
const ERROR_STATES = new Set(['FAILURE', 'REVOKED', 'RETRY']);

/**
 * Returns true if the state should be written to the result backend. Custom states are stored even if results are
 * ignored, because the task set them explicitly. Celery's `Task.update_state` also disregards `ignore_result`.
 */
export function shouldStore(state: string, policy: StorePolicy): boolean {
  if (NEVER_STORED.has(state)) return false;
  if (!policy.ignoreResult) return true;
  if (ERROR_STATES.has(state)) return policy.storeErrorsEvenIfIgnored;
  return state !== 'STARTED' && state !== 'SUCCESS';
}
