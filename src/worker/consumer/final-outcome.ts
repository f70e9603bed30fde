/**
 * Adjusts a run's outcome if, while the handler was running, the task was revoked or this worker was considered dead.
 */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';

export function finalOutcome(request: Request, outcome: Outcome, state: WorkerState): Outcome {
  if (outcome.kind !== 'retry' && outcome.kind !== 'failure') return outcome;
  // This worker aborted the handler, because other workers had considered the worker dead and let another task use this
  // task's share of a concurrency limit. The resulting failure or retry is not the task's fault, so requeue the message
  // instead. The requeue does nothing if another worker already has the message.
  if (request.hasLostPermit && !request.isAcknowledged)
    return {
      kind: 'rejected',
      reason: 'the worker lost its lease',
      requeue: true,
      runtimeSeconds: outcome.runtimeSeconds,
    };
  // The task was revoked while it ran, and now asks for a retry. Normally the retry is discarded on arrival, because
  // its ID is in the set of revoked IDs. That set is limited in age and size and has dropped this ID, so end the task
  // as revoked here instead.
  if (outcome.kind === 'retry' && request.isRevoked && !state.isRevoked(request.headers))
    return { kind: 'revoked', reason: 'revoked', signum: null };
  return outcome;
}
