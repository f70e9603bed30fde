/**
 * Finishes an attempt that asked for a retry: stores RETRY, sends the next attempt (retry-message.ts),
 * acknowledges the current message, and then calls the hooks.
 */
import { ConfigError, EncodeError } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import { resultTuple } from '../../protocol/result-meta.ts';
import type { RetryOutcome, SuspendedOutcome } from '../../tasks/outcome/outcome.ts';
import { suspensionFor } from '../../tasks/outcome/predicates.ts';
import type { Request } from '../request/request.ts';
import { endHold } from './end-hold.ts';
import { fail } from './failure.ts';
import { failureOf, toWire } from './failure-value.ts';
import { runHooksOrFail } from './hooks.ts';
import type { SettlementPorts } from './ports.ts';
import { storeState } from './store.ts';

export async function retry(request: Request, outcome: RetryOutcome, ports: SettlementPorts): Promise<void> {
  const unsent = await sendNext(request, outcome, ports);
  if (unsent !== null) return handleSendFailure(request, unsent.reason, ports);
  if (await runHooksOrFail(request, { kind: 'retry' }, ports)) return;
  reportRetry(request, outcome, ports);
}

/** Sends a suspended task again whose message cannot be parked, such as a broadcast. */
export function snooze(request: Request, outcome: SuspendedOutcome, ports: SettlementPorts): Promise<void> {
  const { plan, message } = suspensionFor(outcome.waits, request.headers.retries);
  return retry(request, { ...outcome, kind: 'retry', plan, message, cause: null, traceback: null }, ports);
}

/**
 * Stores RETRY, sends the next attempt and acknowledges the current one. Differs from Celery, which acknowledges after
 * the hooks: if the worker died in one, the old attempt would run again, possibly after newer calls.
 *
 * @returns null on success, or the rejection if the message could not be sent.
 */
export async function sendNext(
  request: Request,
  outcome: RetryOutcome,
  ports: SettlementPorts,
): Promise<PromiseRejectedResult | null> {
  const state = {
    state: 'RETRY',
    result: outcome.cause === null ? null : toWire(outcome.cause),
    traceback: outcome.traceback,
    children: [...(outcome.children ?? []), resultTuple(request.id)],
  };
  const storing = storeState(request, state, ports);
  // A feature's record of the end of this attempt must not erase its record of the start of the next. The
  // retry is sent even if the write fails.
  if (ports.features.trackerOf(request) !== undefined) await Promise.allSettled([storing]);
  // Send the retry while RETRY is still being stored. That write was started first, so it cannot overwrite the next
  // attempt's result. Waiting for it would be risky: during an outage of the result backend, the retry would exist only
  // in this process, and be lost if it died.
  const sending = ports.sendRetry(request, outcome);
  const acknowledging = sending.then(() => endHold(request, 'ack', ports));
  const [sent, stored, acknowledged] = await Promise.allSettled([sending, storing, acknowledging]);
  if (sent.status === 'rejected') return sent;
  request.hasLeftTrace = true;
  // For a retry with an ETA, send its `task-received` event from here, before `task-retried`. Monitors show the state
  // from the last event, and should show RETRY while the task waits. The worker that later receives the message skips
  // the event (see `isReportedBySender`).
  if (sent.value.eta !== null) ports.events.received(request.type, sent.value);
  if (stored.status === 'rejected') throw stored.reason;
  if (acknowledged.status === 'rejected') throw acknowledged.reason;
  return null;
}

export function reportRetry(request: Request, outcome: RetryOutcome, ports: SettlementPorts): void {
  const cause = outcome.cause === null ? 'None' : exceptionRepr(toWire(outcome.cause));
  ports.events.retried(request, cause, outcome.traceback);
  ports.logger.info(sentences.taskRetried(request.name, request.id, outcome.message), request.logFields);
}

/**
 * Handles a retry that could not be sent. If the error is temporary and the message is unacknowledged, it is requeued.
 * Otherwise the task fails, so that callers do not wait forever. Differs from Celery, which always drops the
 * message: 5.7 stores FAILURE, and 5.6 stores nothing.
 */
async function handleSendFailure(request: Request, error: unknown, ports: SettlementPorts): Promise<void> {
  const isPermanent = error instanceof EncodeError || error instanceof ConfigError;
  if (isPermanent || request.isAcknowledged) {
    return fail(request, failureOf(error), ports, { kind: 'failure', error });
  }
  await endHold(request, 'requeue', ports);
  const text = exceptionRepr(toWireException(error));
  ports.logger.error(
    `Task ${request.name}[${request.id}] was requeued: its retry could not be sent: ${text}`,
    request.logFields,
  );
}
