/**
 * Decides which write the end of a job still lacks, because a process has died in finish.ts, or because Python or a revoke has
 * stored only a state. ../../upkeep/reconcile.ts makes that write. The first row that applies decides:
 *
 *   the job                                                            repair
 *   was resumed, and its successor has ended                           copy outcome
 *   was failed by a purge, and has not ended                           finish failure
 *   is cancelled, and is shelved or was lost with its worker           finish idle cancel
 *   has no final status                                                none
 *   was acknowledged early, and its worker may yet return              none
 *   was acknowledged early, and its worker has died                    fail lost
 *   was cancelled, and no revoke was sent                              revoke
 *   was cancelled without a state, between two runs or with no message finish cancel
 *   is cancelled, and a worker has yet to stop it                      index
 *   has data that cannot be read, or no meta                           index
 *   was revoked a moment ago, perhaps for a pause                      none
 *   has never started, and its message has expired                     expire
 *   has any other final status                                         close
 */
import { PAUSED, FINAL_STATUSES, isLost, statusOf, type JobFacts } from '../format/status.ts';
import { REVOKED } from '../../../../protocol/states.ts';

/** `index`: the job's keys must stay as they are, but a list may show its status. `close`: its outcome is already stored. */
export type Repair =
  | 'copy outcome'
  | 'finish failure'
  | 'finish idle cancel'
  | 'fail lost'
  | 'revoke'
  | 'finish cancel'
  | 'index'
  | 'expire'
  | 'close';

export interface EndFacts extends JobFacts {
  /** True if the record has an end. */
  readonly hasEnded: boolean;
  readonly hasSuccessorEnded: boolean;
  /** True if the meta keeps the job from starting. A revoke alone does not. */
  readonly isCancelled: boolean;
  /** True if the broker lists the job as revoked. */
  readonly isRevoked: boolean;
  /** True if its worker counts as dead, but may only be cut off, and is within its grace. */
  readonly mayReturn: boolean;
  /** True if the state is the failure of a job without a message. */
  readonly isMessageLoss: boolean;
  /** True if two searches have missed the job's message. */
  readonly isMessageGone: boolean;
  /** True if the job has a meta, and all its data can be read. */
  readonly isReadable: boolean;
  /** True if the job has begun its work, and an older Python manager may be about to mark its revoke as a pause. */
  readonly mayBePause: boolean;
  /** True if the state is that of an expired message, and no call has started or paused. */
  readonly isExpired: boolean;
}

export function nextRepair(facts: EndFacts): Repair | null {
  const { state, metaStatus, isResumed, hasEnded, isMessageGone } = facts;
  const status = statusOf(facts, 0);
  if (status === 'resumed') return facts.hasSuccessorEnded ? 'copy outcome' : null;
  // The successor of a resumed job has its chain, and perhaps its chord.
  if (!isResumed) {
    if (metaStatus === 'failed' && facts.isMessageLoss && !hasEnded) return 'finish failure';
    // The state may be the SUCCESS of an earlier call under the id.
    if (facts.isCancelled && facts.isShelved) return 'finish idle cancel';
    if (status === 'cancelled' && (facts.isShelved || state === PAUSED || facts.lost === 'gone'))
      return 'finish idle cancel';
  }
  if (status === null || !FINAL_STATUSES.has(status)) return null;
  if (isLost(facts, status)) return facts.mayReturn ? null : 'fail lost';
  if (status === 'cancelled' && facts.isCancelled && !hasEnded && !isResumed) {
    if (!facts.isRevoked) return 'revoke';
    if (state !== REVOKED && (facts.isWaiting === true || isMessageGone)) return 'finish cancel';
  }
  if ((status === 'cancelled' && facts.isStarted && !isMessageGone) || !facts.isReadable) return 'index';
  if (status === 'cancelled' && facts.mayBePause) return null;
  return status === 'cancelled' && facts.isExpired ? 'expire' : 'close';
}

/** Returns true if a job's status is final, and nothing that is under way can change its outcome. */
export function hasOutcome(facts: EndFacts): boolean {
  const status = statusOf(facts, 0);
  if (status === 'cancelled') return !facts.isStarted && !facts.mayBePause;
  return status !== null && FINAL_STATUSES.has(status) && !isLost(facts, status);
}
