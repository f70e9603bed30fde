/** Adjusts a run's outcome for events that occurred while the handler was running: a lost lease or a revoke. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

export function finalOutcome(request: Request, outcome: Outcome, state: WorkerState): Outcome {
  if (outcome.kind !== 'retry' && outcome.kind !== 'failure') return outcome;
  // The worker aborted the handler after losing its lease, so requeue the task instead of failing it. The requeue is a
  // no-op if another worker already owns the message.
  if (request.hasLostPermit && !request.isAcknowledged)
    return {
      kind: 'rejected',
      reason: 'the worker lost its lease',
      requeue: true,
      runtimeSeconds: outcome.runtimeSeconds,
    };
  // The task was revoked, but its ID is no longer in the workers' revoked set, so a retry would run. Revoke it now.
  if (outcome.kind === 'retry' && request.isRevoked && !state.isRevoked(request.headers))
    return { kind: 'revoked', reason: 'revoked', signum: null };
  return outcome;
}
