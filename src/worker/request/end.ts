/**
 * The result of processing one message, whether or not its handler ran. Every such value is passed to
 * `Settlement.settle`.
 */
import type { Crashes } from '../../protocol/crashes.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import type { Outcome } from '../../tasks/outcome/outcome.ts';

export type RequestOutcome = Outcome | OutcomeWithoutRun;

export type OutcomeWithoutRun =
  /** The task was revoked, expired or a duplicate. It is stored as REVOKED. */
  | { readonly kind: 'discarded'; readonly reason: DiscardReason }
  /**
   * The task fails with this error without running, for example because it lacks the `by` argument of its limit or of
   * `unique`.
   */
  | { readonly kind: 'refused'; readonly error: Error }
  /** The task has crashed its process too many times and is not run again. */
  | { readonly kind: 'poison'; readonly crashes: Crashes }
  /** The task receives the outcome of another task with the same unique key. */
  | { readonly kind: 'joined'; readonly outcome: TaskMeta };

export type DiscardReason = 'revoked' | 'expired' | 'duplicate';

/** The end of a run whose outcome a cancel has overruled. */
export const CANCELLED = { kind: 'revoked', reason: 'terminated', signum: null } as const;

/** The end of a run whose outcome is dropped, because another worker has its message or has failed it. */
export const FENCED: Outcome = {
  kind: 'rejected',
  reason: 'the worker lost its lease',
  requeue: true,
  runtimeSeconds: 0,
};
