/** Aborts a running task through the AbortSignal that its handler sees. */
import { TaskRevokedError } from '../../errors.ts';

/** Revocations that arrived after the signal was already aborted for another reason, such as the soft time limit. */
const revokedLater = new WeakMap<AbortSignal, TaskRevokedError>();

/** The runs whose work has not begun. */
const waiting = new WeakSet<AbortSignal>();
/** For a run that was revoked without `terminate` while it did not wait: the function that aborts it if it ever does. */
const deferredAborts = new WeakMap<AbortSignal, () => void>();

/** Returns the abort reason for a revoke without `terminate`. It aborts only a run that waits (see `markWaiting`). */
export function plainRevoke(): TaskRevokedError {
  return new TaskRevokedError('revoked');
}

export function isPlainRevoke(reason: unknown): boolean {
  return reason instanceof TaskRevokedError && reason.excArgs[0] === 'revoked';
}

/**
 * Marks a run that has started but waits before its work begins, as for a batch. Any revoke aborts it, also an earlier
 * one, until the returned function is called.
 */
export function markWaiting(signal: AbortSignal): () => void {
  waiting.add(signal);
  deferredAborts.get(signal)?.();
  return () => void waiting.delete(signal);
}

/** Aborts the run. A signal keeps only its first abort reason, so a later revocation is recorded separately. */
export function abortRun(controller: AbortController, reason: Error): void {
  const { signal } = controller;
  if (isPlainRevoke(reason) && !waiting.has(signal)) {
    deferredAborts.set(signal, () => abortRun(controller, reason));
    return;
  }
  if (signal.aborted && reason instanceof TaskRevokedError) revokedLater.set(signal, reason);
  controller.abort(reason);
}

/** Returns the error with which the run was revoked, or undefined if it was not revoked. */
export function revokedBy(signal: AbortSignal): TaskRevokedError | undefined {
  if (!signal.aborted) return undefined;
  const reason: unknown = signal.reason;
  return reason instanceof TaskRevokedError ? reason : revokedLater.get(signal);
}
