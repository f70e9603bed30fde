/** Finishes a discarded or terminated task: stores REVOKED and acknowledges its message. */
import { shouldStore } from '../../backend/should-store.ts';
import { TaskRevokedError } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import type { ResultRecord } from '../../protocol/result-meta.ts';
import type { DiscardReason } from '../request/end.ts';
import type { Request } from '../request/request.ts';
import { emitRevoked } from '../reporting/worker-signals.ts';
import type { RevokeReason } from '../reporting/task-events.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';
import { storeRecord } from './store.ts';

/**
 * Finishes a revoked, expired or duplicate task that has not started.
 *
 * @param storesState - false if the state under its id belongs to another call
 */
export async function discard(
  request: Request,
  reason: DiscardReason,
  ports: SettlementPorts,
  storesState = true,
): Promise<void> {
  await revoke(request, reason, null, ports, storesState);
  ports.observer?.revoked(request.headers.task);
}

/** @param signum - the number of the signal that terminated the run, or null if there was none. */
export async function revoke(
  request: Request,
  reason: RevokeReason,
  signum: number | null,
  ports: SettlementPorts,
  storesState = true,
): Promise<void> {
  const { headers, type, body } = request;
  const { logger, events, followUps, features } = ports;
  logger.info(sentences.taskRevoked(request.name, request.id), request.logFields);
  events.revoked(type, headers.id, reason, signum, headers.shadow ?? headers.task);
  const policy = { ignoreResult: request.ignoresResult, storeErrorsEvenIfIgnored: type.storeErrorsEvenIfIgnored };
  const exception = toWireException(new TaskRevokedError(reason));
  const { id, group: groupId, groupIndex, parentId } = headers;
  const record: ResultRecord = {
    taskId: id,
    groupId,
    parentId,
    state: 'REVOKED',
    result: exception,
    traceback: null,
    children: [],
  };
  const store = async (): Promise<void> => {
    if (storesState && shouldStore('REVOKED', policy)) await storeRecord(request, record, ports);
    // Fail the chord or the rest of the chain, which would otherwise keep waiting for this task.
    const { chord, chain } = body.embed;
    await followUps.followCancelled({ id, groupId, groupIndex, chord, chain, headers: headers.custom }, exception);
  };
  await (features.trackerOf(request)?.storing?.(request, record, store) ?? store());
  await endHold(request, 'ack', ports);
  await emitRevoked(request, reason, signum, logger);
}
