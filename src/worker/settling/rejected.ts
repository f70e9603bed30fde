/**
 * Finishes a task whose handler rejected its message. With `requeue`, the message is requeued. Otherwise the task never
 * runs again, so it is stored as FAILURE and its chain or chord fails. Counterpart: Request.on_failure in
 * celery/worker/request.py, 5.7.0.
 */
import { raisedRepr } from '../../canvas/follow-ups/chord-error.ts';
import { sentences } from '../../log.ts';
import { PythonError, toWireException } from '../../protocol/exceptions.ts';
import { signals } from '../../signals/signals.ts';
import type { RejectedOutcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import { emitFailure } from '../reporting/worker-signals.ts';
import { endFailed, storeFinalFailure } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import type { SettlementPorts } from './ports.ts';

export async function reject(
  request: Request,
  { reason, requeue, children }: RejectedOutcome,
  ports: SettlementPorts,
): Promise<void> {
  const { events, logger } = ports;
  const error = new PythonError('Reject', [reason, requeue], { module: 'celery.exceptions' });
  const exception = toWireException(error);
  const text = raisedRepr(exception);
  // The outcome of a fenced run was dropped. Its message is not requeued if it was acknowledged early.
  if (!(request.isFenced && request.isAcknowledged))
    logger.warn(sentences.taskRejected(request.name, request.id, text), request.logFields);
  // Send `taskPostrun` with the state REJECTED before the failure is stored and `taskFailure` is sent. This is the
  // order in Celery.
  if (signals.taskPostrun.isListened) await ports.finish(request, { kind: 'over', state: 'REJECTED' });
  if (requeue) return endHold(request, 'requeue', ports);
  await storeFinalFailure(request, { exception, traceback: null, children }, ports);
  await emitFailure(request, error, logger);
  events.failed(request, text, null);
  await endFailed(request, 'drop', exception, ports);
}
