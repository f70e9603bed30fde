/** Asking a run to end, by the signal that its handler has. */
import { TaskRevokedError } from '../../errors.ts';

/** Runs that were revoked after their signal had told another reason, such as the soft time limit. */
const revokedLater = new WeakMap<AbortSignal, TaskRevokedError>();

/** The signal keeps the first reason that it is given. */
export function askToEnd(controller: AbortController, reason: Error): void {
  const { signal } = controller;
  if (signal.aborted && reason instanceof TaskRevokedError) revokedLater.set(signal, reason);
  controller.abort(reason);
}

/** The error with which a run was revoked; undefined where it was not. */
export function revokedBy(signal: AbortSignal): TaskRevokedError | undefined {
  if (!signal.aborted) return undefined;
  const reason: unknown = signal.reason;
  return reason instanceof TaskRevokedError ? reason : revokedLater.get(signal);
}
