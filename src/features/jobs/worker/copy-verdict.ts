/**
 * Decides on a message that has the id and the call of a started job. job-copies.ts collects the facts. A wrongly dropped
 * message is worse than a doubled one, so a new call is never dropped.
 */

export interface CopyFacts {
  /** The message is the one that has started the job's latest run. */
  readonly isCarrier: boolean;
  /** An end of the job was visible when a worker first saw the message, or each call of the task must get a later run. */
  readonly isNewCall: boolean;
  /** The job has not ended, and its message is in `unacked` or shelved. */
  readonly hasMessage: boolean;
  /** The carrier may have sent its retry or replacement, which can end, and have its result forgotten, before the carrier's ack. */
  readonly isContinued: boolean;
  /** A worker that is not known to be dead runs the job after an early ack. */
  readonly runsAcknowledged: boolean;
  /** The job's latest run has reached an outcome. A lost process, a revoke of a waiting job or a Python worker does not count. */
  readonly hasFinishedRun: boolean;
  /** The job has ended, whatever the cause, and no worker is still recording that. */
  readonly isOver: boolean;
  /** The job's next message is due, and has had time to start. */
  readonly isOverdue: boolean;
  /** A search has found the job's next message. Undefined before a search. */
  readonly isInBacklog?: boolean;
}

/** `search` asks the caller to find out `isInBacklog`, and to call again. */
export function verdictOf(facts: CopyFacts): 'runs' | 'dropped' | 'waits' | 'search' {
  if (facts.isCarrier) return 'runs';
  if (!facts.isNewCall && ((facts.hasMessage && !facts.isContinued) || facts.hasFinishedRun)) return 'dropped';
  // A new call would share the journal with the call before it, and skip its steps.
  if (facts.hasMessage || facts.runsAcknowledged) return 'waits';
  if (facts.isOver) return 'runs';
  if (!facts.isOverdue) return 'waits';
  if (facts.isInBacklog === undefined) return 'search';
  if (!facts.isInBacklog) return 'runs';
  return facts.isNewCall ? 'waits' : 'dropped';
}
