/** Finishes tasks whose run was cut short by the hard time limit or by the death of their process or thread. */
import { TimeLimitExceeded } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { exceptionRepr, PythonError, toWireException, type WireException } from '../../protocol/exceptions.ts';
import type { LostOutcome, RetryOutcome, TimeoutOutcome } from '../../tasks/outcome/outcome.ts';
import { Retry } from '../../tasks/outcome/predicates.ts';
import { exitStatus } from '../../util/system/process-signals.ts';
import type { Request } from '../request/request.ts';
import { emitFailure } from '../reporting/worker-signals.ts';
import { endFailed, storeFinalFailure } from './end-failed.ts';
import { endHold } from './end-hold.ts';
import { toWire } from './failure-value.ts';
import { crashesAfter, exceedsCrashLimit, poisonError } from './poison.ts';
import type { SettlementPorts } from './ports.ts';
import { reportRetry, sendNext } from './retry.ts';
import { storeFailure } from './store.ts';
import { failureFields } from './log-outcome.ts';

/** Fails the task with TimeLimitExceeded. As in Celery, FAILURE is stored even if the message is requeued. */
export async function settleTimeout(
  request: Request,
  { limitSeconds }: TimeoutOutcome,
  ports: SettlementPorts,
): Promise<void> {
  const { events, logger } = ports;
  const error = new TimeLimitExceeded(limitSeconds);
  const exception = toWireException(error);
  const isFinal = request.isAcknowledged || request.type.acksOnTimeout;
  // Log first, so that the timeout is recorded even if the worker dies during the next steps.
  logger.error(sentences.hardTimeLimit(request.name, request.id, limitSeconds), failureFields(request, exception));
  await (isFinal ? storeFinalFailure : storeFailure)(request, { exception, traceback: null }, ports);
  if (isFinal) await endFailed(request, 'ack', exception, ports);
  else await endHold(request, 'requeue', ports);
  if (isFinal) events.failed(request, exceptionRepr(exception), null);
  await emitFailure(request, error, logger);
}

/**
 * Finishes a task whose process died. By default it fails with WorkerLostError. With `retryOnWorkerLost` it is retried.
 * With `rejectOnWorkerLost` it is requeued, unless it has crashed too many times.
 */
export async function settleLost(request: Request, outcome: LostOutcome, ports: SettlementPorts): Promise<void> {
  const { events, logger, maxCrashes } = ports;
  const { acksOnFailure } = request.type;
  const mayRunAgain = outcome.reason === undefined;
  const retryOnWorkerLost = mayRunAgain && request.type.retryOnWorkerLost;
  const isLastAttempt = retryOnWorkerLost && !request.hasRetriesLeft;
  if (retryOnWorkerLost && !isLastAttempt && (await retryLost(request, toWireException(workerLost(outcome)), ports)))
    return;
  const isRequeued = mayRunAgain && request.type.rejectOnWorkerLost && !isLastAttempt && !request.isAcknowledged;
  const crashes = isRequeued ? crashesAfter(request, outcome, ports) : null;
  const isPoison = crashes !== null && exceedsCrashLimit(crashes, maxCrashes);
  request.isPoison = isPoison;
  const error = isPoison ? poisonError(crashes, maxCrashes) : workerLost(outcome);
  const exception = toWireException(error);
  logger.error(
    sentences.taskFailed(request.name, request.id, exceptionRepr(exception), null),
    failureFields(request, exception),
  );
  if (isRequeued && !isPoison) return endHold(request, 'requeue', ports, crashes ?? undefined);
  await storeFinalFailure(request, { exception, traceback: null }, ports);
  await endFailed(request, acksOnFailure ? 'ack' : 'drop', exception, ports);
  events.failed(request, exceptionRepr(exception), null);
  await emitFailure(request, error, logger);
}

/**
 * Retries a task whose process died, like `task.retry()` but without hooks, which would have run in that process.
 * Returns false if the retry could not be sent. Celery: Request._retry_worker_lost, 5.7.
 */
async function retryLost(request: Request, exception: WireException, ports: SettlementPorts): Promise<boolean> {
  const { defaultRetryDelay: countdownSeconds } = request.type.definition.options;
  const retries = request.headers.retries + 1;
  const plan = { retries, countdownSeconds, eta: null, args: null, kwargs: null, options: {} };
  const { message } = new Retry(plan, `in ${countdownSeconds}s`, undefined, exceptionRepr(exception));
  const { exc_type: excType, exc_module: excModule, exc_message: excArgs } = exception;
  const cause = { excType, excModule, excArgs };
  const outcome: RetryOutcome = { kind: 'retry', plan, cause, message, traceback: null, runtimeSeconds: 0 };
  const unsent = await sendNext(request, outcome, ports);
  if (unsent === null) reportRetry(request, outcome, ports);
  return unsent === null;
}

export function workerLost(outcome: LostOutcome): PythonError {
  const text = outcome.reason ?? lossText(outcome);
  return new PythonError('WorkerLostError', [text], { module: 'billiard.exceptions' });
}

function lossText(outcome: LostOutcome): string {
  const { failure, pid } = outcome;
  if (failure === undefined) return `Worker exited prematurely: ${exitStatus(outcome)} Job: ${pid}.`;
  return `The task failed after its process ${pid} got ${exitStatus(outcome)}: ${exceptionRepr(toWire(failure))}`;
}
