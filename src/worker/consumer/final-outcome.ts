/** Corrects the outcome of a run by what the worker has learned while the handler ran. */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

export function outcomeThatCounts(request: Request, outcome: Outcome, state: WorkerState): Outcome {
  if (outcome.kind !== 'retry' && outcome.kind !== 'failure') return outcome;
  // The handler was told to stop and is not at fault. If another worker has the message by now, the requeue does nothing.
  if (request.hasLostLimit && !request.isAcknowledged)
    return {
      kind: 'rejected',
      reason: 'the worker lost its lease',
      requeue: true,
      runtimeSeconds: outcome.runtimeSeconds,
    };
  // No worker would know any more that the next attempt is revoked.
  if (outcome.kind === 'retry' && request.isRevoked && !state.isRevoked(request.headers))
    return { kind: 'revoked', reason: 'revoked', signum: null };
  return outcome;
}
