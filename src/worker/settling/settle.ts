/**
 * The one way out. Whatever ends a task passes `settle`: the keepers free what the task has (cleanup-hooks.ts), the state is stored,
 * the canvas is told, the message is acknowledged, and the log says so. The order is Celery's (app/trace.py, worker/request.py,
 * 5.6.3): with late acknowledgement a message is given up only when its result is durable.
 *
 *   end         stored            late ack            file
 *   success     SUCCESS           ack                 here; success-in-canvas: callbacks and the next of its chain before
 *   failure     FAILURE           ack, or drop *      failure; also of a result that is no data
 *   retry       RETRY             ack                 retry; after the new message is in Redis
 *   ignored     nothing           ack                 here
 *   paused      PAUSED            ack                 here; after the message is kept with the job
 *   paused      nothing           requeue             here; the pause was taken back meanwhile
 *   paused      REVOKED           ack                 here; the job was cancelled meanwhile
 *   rejected    FAILURE           drop                rejected
 *   rejected    nothing           requeue             rejected; asked for by `requeue`
 *   revoked     REVOKED           ack                 revoked
 *   timeout     FAILURE           ack, or requeue *   by-force
 *   lost        FAILURE           ack, or drop *      by-force
 *   lost        nothing           requeue             by-force; option rejectOnWorkerLost
 *   lost again  FAILURE           dead letter         by-force; more often than celeriac_max_crashes, or before it runs: poison
 *   discarded   REVOKED           ack                 revoked; revoked, expired or a duplicate before it ran
 *   refused     FAILURE           ack, or drop *      failure
 *   joined      another's state   ack                 joined
 *                                                     (* option acksOnFailureOrTimeout is off)
 *
 * A message that was acknowledged early was so when it was accepted (consumer/acceptance.ts).
 *
 * A part of a chord is counted once its SUCCESS, FAILURE or REVOKED is stored; with a FAILURE the rest of the chain fails,
 * and errbacks are told (canvas/follow-ups).
 *
 * If the process dies before the ack, the message is delivered again by whoever recovers it; a stored SUCCESS is then
 * never overwritten.
 */
import { BackendError, EncodeError } from '../../errors.ts';
import { sentences } from '../../log.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import { signals } from '../../signals/signals.ts';
import { hasEnd } from '../../tasks/hooks.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import type { End } from '../request/end.ts';
import { isInstrumented } from '../../tasks/tracing/instruments.ts';
import type { Request } from '../request/request.ts';
import { stopSentence } from '../jobs/job-log-messages.ts';
import { announceInternalError } from '../reporting/worker-signals.ts';
import { isPlain } from '../canvas/follow-ups.ts';
import { lose, timeOut } from './terminated.ts';
import { endHold } from './end-hold.ts';
import { fail } from './failure.ts';
import { failureOf, stackOf, toWire } from './failure-value.ts';
import { failsByHook } from './hooks.ts';
import { endAsOther } from './joined.ts';
import { condemn } from './poison.ts';
import type { SettlementPorts } from './ports.ts';
import { reject } from './rejected.ts';
import { settledOf } from './report.ts';
import { retry } from './retry.ts';
import { discard, revoke } from './revoked.ts';
import { storeState } from './store.ts';
import { succeedInCanvas } from './success-in-canvas.ts';
import { tellSuccess } from './log-outcome.ts';

/** The state that receivers of taskPostrun are told. For other ends they died with the process, were told already, or saw no run. */
const POSTRUN_STATE: Readonly<Partial<Record<End['kind'], string>>> = {
  success: 'SUCCESS',
  failure: 'FAILURE',
  retry: 'RETRY',
  ignored: 'IGNORED',
  paused: 'PAUSED',
  revoked: 'REVOKED',
  timeout: 'FAILURE',
};

export class Settlement {
  readonly #ports: SettlementPorts;

  constructor(ports: SettlementPorts) {
    this.#ports = ports;
  }

  /**
   * Carries an end through. If Redis refuses the result for good, the message is given up all the same, with a loud
   * log line: the run is over, and another one would end the same way. Rejects only when the message can't be given up
   * either.
   */
  async settle(request: Request, outcome: End): Promise<void> {
    const ports = this.#ports;
    request.end = outcome;
    try {
      const freeing = ports.keepers.ending(request, outcome);
      if (freeing !== undefined) await freeing;
      // The most frequent outcome is settled here: one promise fewer.
      if (outcome.kind !== 'success') {
        await this.#settleOther(request, outcome);
        return;
      }
      try {
        if (isPlain(request.body.embed)) {
          await storeState(request, { state: 'SUCCESS', result: outcome.value, children: outcome.children }, ports);
        } else if (!(await succeedInCanvas(request, outcome, ports))) return;
      } catch (error) {
        await this.#failUnstorable(request, error);
        return;
      }
      if (outcome.clearsCheckpoint === true) await ports.clearCheckpoint?.(request.id);
      const { definition, deduplicates } = request.type;
      if (hasEnd(definition) && (await failsByHook(request, outcome, ports))) return;
      if (!request.isAcknowledged) await endHold(request, 'ack', ports);
      if (deduplicates) ports.successful.add(request.id);
      tellSuccess(request, outcome, ports);
    } catch (error) {
      const text = exceptionRepr(toWireException(error));
      const sentence = sentences.taskInternalError(request.name, request.id, text, stackOf(error));
      ports.logger.critical(sentence, request.logFields);
      announceInternalError(request, error, ports.logger);
      await endHold(request, 'drop', ports);
    } finally {
      ports.jobs?.forget(request.delivery);
      if (isInstrumented()) await ports.report?.(request, settledOf(request, outcome, ports.maxCrashes));
      // Signal receivers that saw the start of a run always see its end.
      const state = POSTRUN_STATE[outcome.kind];
      if (state !== undefined && request.startedAt !== null && signals.taskPostrun.isListened)
        await ports.finish(request, { kind: 'over', state });
    }
  }

  /** Stores STARTED. Nobody waits for it: it is written in order, before whatever follows. */
  async storeStarted(request: Request): Promise<void> {
    const { hostname } = this.#ports;
    const result = { pid: request.workerPid ?? process.pid, hostname };
    await storeState(request, { state: 'STARTED', result }, this.#ports);
  }

  async #settleOther(request: Request, outcome: Exclude<End, SuccessOutcome>): Promise<void> {
    const ports = this.#ports;
    switch (outcome.kind) {
      case 'failure':
        return fail(request, { ...outcome, exception: toWire(outcome.exception) }, ports);
      case 'retry':
        return retry(request, outcome, ports);
      case 'ignored':
        await endHold(request, 'ack', ports);
        ports.logger.info(sentences.taskIgnored(request.name, request.id), request.logFields);
        return;
      case 'paused':
        return this.#pause(request, outcome.progress);
      case 'rejected':
        return reject(request, outcome, ports);
      case 'revoked':
        return revoke(request, outcome.reason, outcome.signum ?? request.signum, ports);
      case 'timeout':
        return timeOut(request, outcome, ports);
      case 'lost':
        return lose(request, outcome, ports);
      case 'discarded':
        return discard(request, outcome.reason, ports);
      case 'refused':
        return fail(request, failureOf(outcome.error), ports);
      case 'poison':
        return condemn(request, outcome.crashes, ports);
      case 'joined':
        return endAsOther(request, outcome.outcome, ports);
    }
  }

  /** Pauses a job, unless it was cancelled or resumed while it stopped. */
  async #pause(request: Request, progress: unknown): Promise<void> {
    const { jobs, events, logger } = this.#ports;
    const shelving = (await jobs?.shelve(request, progress)) ?? 'shelved';
    if (shelving === 'runs on') return endHold(request, 'requeue', this.#ports);
    await endHold(request, 'ack', this.#ports);
    if (shelving === 'cancelled') events.revoked(request.type, request.id, 'revoked', null);
    logger.info(stopSentence(shelving, request), request.logFields);
  }

  /** A result that is not data, or that Redis always refuses, fails its task. Any other error is not the task's. */
  async #failUnstorable(request: Request, error: unknown): Promise<void> {
    if (!(error instanceof EncodeError) && !(error instanceof BackendError)) throw error;
    await fail(request, failureOf(error), this.#ports, { kind: 'failure', error });
  }
}
