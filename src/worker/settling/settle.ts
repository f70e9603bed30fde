/**
 * Finishes a task. Every outcome goes through `settle`, which calls the features' hooks (features.ts), stores the
 * state, continues the canvas, acknowledges the message and logs the outcome. The order is Celery's (app/trace.py,
 * worker/request.py, 5.6.3): a late-ack message is acknowledged only after its result is stored.
 *
 *   outcome     stored state   late-ack message    file and notes
 *   success     SUCCESS        ack                 this file; success-in-canvas.ts first sends the follow-up tasks
 *   failure     FAILURE        ack, or drop *      failure.ts; includes results that are not serializable
 *   retry       RETRY          ack                 retry.ts; once the new message is in Redis, before the hooks
 *   suspended   none           park                features/jobs/worker/wait-gate.ts; retry.ts if it cannot be parked
 *   ignored     none           ack                 this file
 *   paused      none           ack                 this file; only without jobs, which otherwise take this outcome over
 *   rejected    FAILURE        drop                rejected.ts
 *   rejected    none           requeue             rejected.ts; if the handler set `requeue`
 *   revoked     REVOKED        ack                 revoked.ts
 *   timeout     FAILURE        ack, or requeue *   terminated.ts
 *   lost        FAILURE        ack, or drop *      terminated.ts
 *   lost        none           requeue             terminated.ts; with rejectOnWorkerLost
 *   lost again  FAILURE        dead letter         terminated.ts or poison.ts; above celeriac_max_crashes
 *   discarded   REVOKED        ack                 revoked.ts; revoked, expired or a duplicate before it ran
 *   refused     FAILURE        ack, or drop *      failure.ts
 *   joined      copied         ack                 joined.ts; a duplicate gets the original task's state
 *   any         refused        dead letter         unstored.ts; drop if a retry or follow-up tasks were sent
 *   (* if acksOnFailureOrTimeout is off)
 *
 * Early-ack messages are acknowledged before the run instead (consumer/acceptance.ts).
 *
 * A chord part is counted after its SUCCESS, FAILURE or REVOKED state is stored. A FAILURE also fails the rest of the
 * chain and calls the errbacks (canvas/follow-ups.ts).
 *
 * If the process dies before the ack, another worker recovers the message and it is redelivered. A stored SUCCESS is
 * never overwritten in that case.
 */
import { BackendError, EncodeError } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import { ACCUMULATE } from '../../protocol/forwarding.ts';
import { accumulated } from '../canvas/accumulated.ts';
import { signals } from '../../signals/signals.ts';
import { needsEndCallbacks } from '../../tasks/hooks.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import { CANCELLED, type RequestOutcome } from '../request/end.ts';
import type { GateResult } from '../request/gate-result.ts';
import { isInstrumented } from '../../tasks/tracing/instruments.ts';
import type { Request } from '../request/request.ts';
import { emitInternalError } from '../reporting/worker-signals.ts';
import { hasNoFollowUps } from '../canvas/follow-ups.ts';
import { settleLost, settleTimeout } from './terminated.ts';
import { endHold } from './end-hold.ts';
import { fail } from './failure.ts';
import { CancelledBeforeEnd } from './features.ts';
import { failureOf, stackOf, toWire } from './failure-value.ts';
import { runHooksOrFail } from './hooks.ts';
import { settleJoined } from './joined.ts';
import { failPoison } from './poison.ts';
import type { SettlementPorts } from './ports.ts';
import { reject } from './rejected.ts';
import { settledOf } from './report.ts';
import { retry, snooze } from './retry.ts';
import { discard, revoke } from './revoked.ts';
import { storeState } from './store.ts';
import { succeedInCanvas } from './success-in-canvas.ts';
import { endUnstored } from './unstored.ts';
import { reportSuccess } from './log-outcome.ts';

/**
 * The state passed to `taskPostrun` receivers for each outcome. Other outcomes send no signal here, because the signal
 * was already sent, or the task never ran. A process that has died sends none either.
 */
const POSTRUN_STATE: Readonly<Partial<Record<RequestOutcome['kind'], string>>> = {
  success: 'SUCCESS',
  failure: 'FAILURE',
  retry: 'RETRY',
  suspended: 'SUSPENDED',
  ignored: 'IGNORED',
  paused: 'PAUSED',
  revoked: 'REVOKED',
  timeout: 'FAILURE',
  lost: 'FAILURE',
};

export class Settlement {
  readonly ports: SettlementPorts;

  constructor(ports: SettlementPorts) {
    this.ports = ports;
  }

  /**
   * Stores the outcome and acknowledges or requeues the message. If that throws, the error is logged, and unstored.ts
   * decides on the message. Rejects only if dropping the message also fails.
   */
  async settle(request: Request, outcome: RequestOutcome): Promise<void> {
    const { ports } = this;
    const mayEnd = request.startedAt !== null || this.#mayEndWithoutRun(request);
    if (mayEnd !== true && !(await mayEnd)) return;
    request.advance('settle');
    request.end = outcome;
    try {
      const releasing = ports.features.ending(request, outcome);
      if (releasing !== undefined) await releasing;
      // Success, the most common outcome, is handled below in this function, because calling another async function
      // would cost an extra promise per task.
      if (outcome.kind !== 'success') {
        await this.#settleOther(request, outcome);
        return;
      }
      let success = outcome;
      try {
        if (request.headers.task === ACCUMULATE) success = accumulated(request, outcome);
        if (hasNoFollowUps(request.body.embed)) {
          await storeState(request, { state: 'SUCCESS', result: success.value, children: success.children }, ports);
        } else if (!(await succeedInCanvas(request, success, ports))) return;
      } catch (error) {
        await this.#failUnstorable(request, error);
        return;
      }
      request.hasLeftTrace = true;
      const cleaning = ports.features.succeeded(request, outcome);
      if (cleaning !== undefined) await cleaning;
      const { definition, deduplicates } = request.type;
      if (needsEndCallbacks(definition) && (await runHooksOrFail(request, outcome, ports))) return;
      if (!request.isAcknowledged) await endHold(request, 'ack', ports);
      if (deduplicates) ports.successful.add(request.id);
      reportSuccess(request, success, ports);
    } catch (error) {
      if (error instanceof CancelledBeforeEnd) {
        request.end = CANCELLED;
        await this.#settleOther(request, CANCELLED).catch((cause: unknown) =>
          this.#endAfterError(request, CANCELLED, cause),
        );
      } else await this.#endAfterError(request, outcome, error);
    } finally {
      const { end } = request;
      for (const feature of ports.features.with('settled')) feature.settled?.(request.delivery, request);
      if (isInstrumented()) await ports.report?.(request, settledOf(request, end, ports.maxCrashes));
      // This is in `finally` so that `taskPostrun` is sent even if storing the outcome threw. Receivers that got
      // `taskPrerun` for this run rely on it to see the run finish.
      const state = POSTRUN_STATE[end.kind];
      if (state !== undefined && request.startedAt !== null && signals.taskPostrun.isListened)
        await ports.finish(request, { kind: 'over', state });
    }
  }

  async #endAfterError(request: Request, outcome: RequestOutcome, error: unknown): Promise<void> {
    const { ports } = this;
    const exception = toWireException(error);
    const logLine = sentences.taskInternalError(request.name, request.id, exceptionRepr(exception), stackOf(error));
    ports.logger.critical(logLine, request.logFields);
    emitInternalError(request, error, ports.logger);
    await endUnstored(request, outcome, exception, ports);
  }

  #mayEndWithoutRun(request: Request): GateResult {
    const { ownership, features } = this.ports;
    const isOwn = ownership.check(request);
    if (isOwn === true) return features.mayEnd(request);
    return isOwn && isOwn.then((passes) => passes && features.mayEnd(request));
  }

  async #settleOther(request: Request, outcome: Exclude<RequestOutcome, SuccessOutcome>): Promise<void> {
    const { ports } = this;
    const takingOver = ports.features.settle(request, outcome);
    if (takingOver !== undefined && (await takingOver)) return;
    switch (outcome.kind) {
      case 'failure':
        return fail(request, { ...outcome, exception: toWire(outcome.exception) }, ports);
      case 'retry':
        return retry(request, outcome, ports);
      case 'suspended':
        return snooze(request, outcome, ports);
      case 'ignored':
        await endHold(request, 'ack', ports);
        ports.logger.info(sentences.taskIgnored(request.name, request.id), request.logFields);
        return;
      case 'paused':
        await endHold(request, 'ack', ports);
        ports.logger.info(sentences.taskPaused(request.name, request.id), request.logFields);
        return;
      case 'rejected':
        return reject(request, outcome, ports);
      case 'revoked':
        return revoke(request, outcome.reason, outcome.signum ?? request.signum, ports);
      case 'timeout':
        return settleTimeout(request, outcome, ports);
      case 'lost':
        return settleLost(request, outcome, ports);
      case 'discarded':
        return discard(request, outcome.reason, ports);
      case 'refused':
        return fail(request, failureOf(outcome.error), ports);
      case 'poison':
        return failPoison(request, outcome.crashes, ports);
      case 'joined':
        return settleJoined(request, outcome.outcome, ports);
    }
  }

  /**
   * Fails a task whose result is not serializable or is permanently rejected by Redis. Other errors are internal and
   * are rethrown.
   */
  async #failUnstorable(request: Request, error: unknown): Promise<void> {
    if (!(error instanceof EncodeError) && !(error instanceof BackendError)) throw error;
    await fail(request, failureOf(error), this.ports, { kind: 'failure', error });
  }
}
