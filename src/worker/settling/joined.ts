/** Finishes a duplicate of a unique task without running it, using the outcome of the task that held the key. */
import { TaskRevokedError } from '../../errors.ts';
import { storedException, toWireException } from '../../protocol/exceptions.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import { REVOKED, SUCCESS } from '../../protocol/states.ts';
import { mirrorOutcome } from '../canvas/mirror-outcome.ts';
import type { Request } from '../request/request.ts';
import { storeFinalFailure } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';
import { reportFailure, reportSuccess } from './log-outcome.ts';
import { storesState } from './store.ts';

/** @param store - stores the outcome under the request's id, and continues its canvas */
export async function settleJoined(
  request: Request,
  outcome: TaskMeta,
  ports: SettlementPorts,
  store = (): Promise<void> => storeCopy(request, outcome, ports),
): Promise<void> {
  const { status, result, traceback } = outcome;
  if (status === SUCCESS || status === REVOKED) {
    await store();
    await endHold(request, 'ack', ports);
    if (status === SUCCESS) reportSuccess(request, { kind: 'success', value: result, runtimeSeconds: 0 }, ports);
    else ports.events.revoked(request.type, request.id, 'duplicate', null);
    return;
  }
  const exception = storedException(result) ?? toWireException(new TaskRevokedError('duplicate'));
  await storeFinalFailure(request, { exception, traceback }, ports, store);
  await endHold(request, 'ack', ports);
  // The task whose failure this duplicate shares has already logged the error. `isExpected` logs the copy at info level
  // instead of as a second error.
  reportFailure(request, { exception, traceback, isExpected: true }, ports);
}

async function storeCopy(request: Request, outcome: TaskMeta, ports: SettlementPorts): Promise<void> {
  await mirrorOutcome(request, outcome, { ...ports, isStored: storesState(request, outcome.status) });
}
