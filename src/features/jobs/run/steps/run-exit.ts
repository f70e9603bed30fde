/** Decides how a run ends whose handler has thrown, or was cut off. It is pure, and `Steps` acts on its result. */
import { isInterruption } from '../../../../protocol/origin.ts';
import { isIgnore, isPause, isReject, isRetry, isSuspension } from '../../../../tasks/outcome/predicates.ts';

/**
 * The failed steps that the next run starts anew. It throws the stored errors of the others again.
 * - `unhandled`: functions and values that have failed since the last start of a step
 * - `functions`: all of those, but no calls
 */
export type Forgets = 'nothing' | 'unhandled' | 'functions' | 'all';

export interface RunEnd {
  readonly thrown: unknown;
  /** The interruption that keeps the run from finishing, or undefined. */
  readonly interruption: unknown;
  /** True if the run has started a step, list or cursor. */
  readonly hasSteps: boolean;
  /** True if the run was aborted, except by its soft time limit. */
  readonly isStopped: boolean;
}

export interface RunExit {
  readonly error: unknown;
  /** True if an ordinary error gave way to a retry or pause. It may only be its wrapper. */
  readonly ignoresThrown: boolean;
  /** Started steps are always awaited, so that they do not overlap the next run. Waits never are. */
  readonly awaitsLoops: boolean;
  readonly forgets: Forgets;
}

type Cause = 'suspension' | 'pause' | 'snooze' | 'retry' | 'requeue' | 'verdict' | 'error';

// prettier-ignore
const EXITS: Readonly<Record<Cause, Pick<RunExit, 'awaitsLoops' | 'forgets'>>> = {
  suspension: { awaitsLoops: true,  forgets: 'nothing' },
  // A handler may pause so that an operator can remove the cause of a failure.
  pause:      { awaitsLoops: true,  forgets: 'unhandled' },
  // A handler may poll, by a snooze or a requeue whenever a step throws.
  snooze:     { awaitsLoops: true,  forgets: 'functions' },
  requeue:    { awaitsLoops: false, forgets: 'functions' },
  retry:      { awaitsLoops: true,  forgets: 'all' },
  // Loops are not awaited, because the error may be the handler's own timeout for an item that hangs.
  verdict:    { awaitsLoops: false, forgets: 'all' },
  error:      { awaitsLoops: false, forgets: 'all' },
};

export function exitOf(end: RunEnd): RunExit {
  const error = givesWay(end) ? end.interruption : end.thrown;
  const { awaitsLoops, forgets } = EXITS[causeOf(error)];
  const ignoresThrown = causeOf(end.thrown) === 'error' && (isRetry(error) || isPause(error));
  // A run that was stopped from outside is delivered again, and continues its attempt.
  return { error, ignoresThrown, awaitsLoops, forgets: end.isStopped ? 'nothing' : forgets };
}

/** Returns true if the interruption ends the run instead of the thrown value. */
function givesWay({ thrown, interruption, hasSteps }: RunEnd): boolean {
  if (interruption === undefined) return false;
  const cause = causeOf(thrown);
  if (cause === 'error' || cause === 'suspension') return true;
  // A handler that retries after every error would use up its retries on snoozes and pauses.
  return isRetry(thrown) && hasSteps && (isRetry(interruption) || isPause(interruption));
}

function causeOf(error: unknown): Cause {
  if (isSuspension(error)) return 'suspension';
  if (isRetry(error)) return isInterruption(error.plan) ? 'snooze' : 'retry';
  if (isPause(error)) return 'pause';
  if (isReject(error)) return error.requeue ? 'requeue' : 'verdict';
  return isIgnore(error) ? 'verdict' : 'error';
}
