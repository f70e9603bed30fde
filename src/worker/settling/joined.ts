/** Finishes a duplicate of a unique task without running it, using the outcome of the task that held the key. */
import { shouldStore } from '../../backend/should-store.ts';
import { TaskRevokedError } from '../../errors.ts';
import { readWireException, toWireException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { REVOKED, SUCCESS } from '../../protocol/states.ts';
import { mirrorOutcome } from '../canvas/mirror-outcome.ts';
import type { Request } from '../request/request.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';
import { reportFailure, reportSuccess } from './log-outcome.ts';

export async function settleJoined(request: Request, outcome: TaskMeta, ports: SettlementPorts): Promise<void> {
  const { status, result, traceback } = outcome;
  if (ports.jobs?.isJob(request) === true) await ports.jobs.completeWithOutcome(request, outcome);
  else {
    const policy = {
      ignoreResult: request.ignoresResult,
      storeErrorsEvenIfIgnored: request.type.storeErrorsEvenIfIgnored,
    };
    await mirrorOutcome(request, outcome, { ...ports, ids: shouldStore(status, policy) ? [request.id] : [] });
  }
  await endHold(request, 'ack', ports);
  if (status === SUCCESS) reportSuccess(request, { kind: 'success', value: result, runtimeSeconds: 0 }, ports);
  else if (status === REVOKED) ports.events.revoked(request.type, request.id, 'duplicate', null);
  else {
    const exception = readWireException(result) ?? toWireException(new TaskRevokedError('duplicate'));
    // The task whose failure this duplicate shares has already logged the error. `isExpected` logs the copy at info
    // level instead of as a second error.
    reportFailure(request, { exception, traceback, isExpected: true }, ports);
  }
}
