/**
 * The outcome of a task run. The worker stores a result and acknowledges the message according to its `kind`. Outcomes
 * are plain data, so they can be sent between processes unchanged.
 * Counterpart: the branches of celery/app/trace.py, trace_task, plus those of celery/worker/request.py for runs that
 * are terminated externally (5.6.3).
 */
import { type ErrorIdentity } from '../../protocol/values/error-identity.ts';
import { type ResultTuple } from '../../protocol/result-meta.ts';
import { type Waits } from '../../protocol/waits.ts';
import { type Replacement, type RetryPlan } from './predicates.ts';

/**
 * The part of an outcome that is added if tracing (OpenTelemetry or Sentry) is active in the process that ran the task.
 */
interface Traced {
  /** The trace headers of the run's span, which let the worker continue the same trace. */
  readonly trace?: Readonly<Record<string, unknown>>;
}

/** Fields shared by the outcomes of runs whose handler was called. */
interface Trail extends Traced {
  /** The tasks that the run sent, in their stored tuple form. Omitted if there are none. */
  readonly children?: readonly ResultTuple[];
  /** The hash of the call, if the run has used steps or a checkpoint. @internal */
  readonly call?: string;
  /** The changes that task code has made to its request, encoded. Omitted if there are none. @internal */
  readonly requestChanges?: string;
}

/** The handler returned. */
export interface SuccessOutcome extends Trail {
  readonly kind: 'success';
  /** Set if the run completed its checkpointed work, so the checkpoint can be deleted once the result is stored. */
  readonly clearsCheckpoint?: true;
  /** The return value, or null if the handler returned undefined. */
  readonly value: unknown;
  /**
   * The text that logs and monitors show instead of `value`. Set only if the serialized value would be misleading, as
   * when the task returns another task's result object.
   */
  readonly shown?: string;
  readonly runtimeSeconds: number;
}

/** The handler threw, or the arguments were invalid. The state is FAILURE. */
export interface FailureOutcome extends Trail {
  readonly kind: 'failure';
  readonly exception: ErrorIdentity;
  readonly traceback: string | null;
  /** True if the error is listed in the `throws` option, so it is not logged as an error. */
  readonly isExpected: boolean;
  readonly runtimeSeconds: number;
}

/** The handler requested a retry. The state is RETRY, and a new message is sent according to `plan`. */
export interface RetryOutcome extends Trail {
  readonly kind: 'retry';
  readonly plan: RetryPlan;
  /** The error that caused the retry, if any. */
  readonly cause: ErrorIdentity | null;
  /** The log message, such as `Retry in 5s: ValueError('x')`. */
  readonly message: string;
  readonly traceback: string | null;
  readonly runtimeSeconds: number;
}

/** The run had only waits left. Nothing is stored, and its message is parked until one of them has ended. */
export interface SuspendedOutcome extends Trail {
  readonly kind: 'suspended';
  /** @internal */
  readonly waits: Waits;
  readonly runtimeSeconds: number;
}

/** The handler threw Ignore. Nothing is stored, and the message is acknowledged. */
export interface IgnoredOutcome extends Trail {
  readonly kind: 'ignored';
  /** Set if the task has replaced itself. */
  readonly replacement?: Replacement;
  readonly runtimeSeconds: number;
}

/**
 * The handler threw Reject. Without `requeue`, the task fails. With `requeue`, nothing is stored, and the message
 * returns to its queue if the task has `acksLate`.
 */
export interface RejectedOutcome extends Trail {
  readonly kind: 'rejected';
  /** The reason to log, or null if none was given. */
  readonly reason: string | null;
  readonly requeue: boolean;
  /** Set if a job has stopped for its worker's shutdown (the option `handOver`). @internal */
  readonly isHandOver?: true;
  readonly runtimeSeconds: number;
}

/**
 * The job stopped because a pause was requested. The state is PAUSED, and the message is stored in Redis until the job
 * is resumed.
 */
export interface PausedOutcome extends Trail {
  readonly kind: 'paused';
  /** The last reported progress, or null if there was none. */
  readonly progress: unknown;
  readonly runtimeSeconds: number;
}

/** The task was revoked or expired before it ran, or was terminated. The state is REVOKED. */
export interface RevokedOutcome extends Trail {
  readonly kind: 'revoked';
  readonly reason: 'revoked' | 'expired' | 'terminated';
  /** The number of the signal that terminated the task, or null if there was none. */
  readonly signum: number | null;
}

/**
 * The run exceeded its hard time limit and fails with TimeLimitExceeded. A soft time limit is instead an error inside
 * the handler.
 */
export interface TimeoutOutcome extends Traced {
  readonly kind: 'timeout';
  readonly limitSeconds: number;
}

/** The task's process or thread died. The task fails with WorkerLostError or is requeued. */
export interface LostOutcome {
  readonly kind: 'lost';
  readonly pid: number;
  readonly exitCode: number | null;
  /** The name of the signal that killed the process, such as SIGKILL, or null if it exited by itself. */
  readonly signal: string | null;
  /** Set if the process has outlived `signal`, and the run has then failed with this error. */
  readonly failure?: ErrorIdentity;
  /** Number of tasks that were running in the process or thread when it died. */
  readonly suspects: number;
  /** Set by `lostForGood`. It is the text of the error. */
  readonly reason?: string;
}

/**
 * Returns the outcome of a run that fails with WorkerLostError and is never retried. Its handler may still be at work,
 * as in a worker that is only cut off, so a retry could run beside it.
 */
export function lostForGood(reason: string): LostOutcome {
  return { kind: 'lost', pid: 0, exitCode: null, signal: null, suspects: 0, reason };
}

/** The outcomes that `runTask` can return. They exclude the hard time limit and a lost process. */
export type RunOutcome =
  | SuccessOutcome
  | FailureOutcome
  | RetryOutcome
  | SuspendedOutcome
  | IgnoredOutcome
  | RejectedOutcome
  | PausedOutcome
  | RevokedOutcome;

export type Outcome = RunOutcome | TimeoutOutcome | LostOutcome;
