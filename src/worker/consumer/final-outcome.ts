/**
 * Adjusts a run's outcome if, while the handler was running, the task was revoked or this worker was considered dead.
 */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

export function finalOutcome(request: Request, outcome: Outcome, state: WorkerState): Outcome {
  if (outcome.kind !== 'retry' && outcome.kind !== 'failure') return outcome;
  // Other workers considered this one dead and gave away the task's share of a limit, so the handler was aborted. That
  // is not the task's fault, so requeue it. The requeue is a no-op if another worker already owns the message.
  if (request.hasLostPermit && !request.isAcknowledged)
    return {
      kind: 'rejected',
      reason: 'the worker lost its lease',
      requeue: true,
      runtimeSeconds: outcome.runtimeSeconds,
    };
  // The task was revoked during this run, but its ID has since dropped out of the revoked set. Nothing would stop the
  // retry from running, so end the task as revoked instead.
  if (outcome.kind === 'retry' && request.isRevoked && !state.isRevoked(request.headers))
    return { kind: 'revoked', reason: 'revoked', signum: null };
  return outcome;
}
