/** Aborts a running task through the AbortSignal that its handler sees. */
import { TaskRevokedError } from '../../errors.ts';

/** Revocations that arrived after the signal was already aborted for another reason, such as the soft time limit. */
const revokedLater = new WeakMap<AbortSignal, TaskRevokedError>();

/** Aborts the run. A signal keeps only its first abort reason, so a later revocation is recorded separately. */
export function abortRun(controller: AbortController, reason: Error): void {
  const { signal } = controller;
  if (signal.aborted && reason instanceof TaskRevokedError) revokedLater.set(signal, reason);
  controller.abort(reason);
}

/** Returns the error with which the run was revoked, or undefined if it was not revoked. */
export function revokedBy(signal: AbortSignal): TaskRevokedError | undefined {
  if (!signal.aborted) return undefined;
  const reason: unknown = signal.reason;
  return reason instanceof TaskRevokedError ? reason : revokedLater.get(signal);
}
