/**
 * Completes a job without running it, because another job already did the work: the job it was meant to resume, or one
 * with the same unique key. Its callers and follow-up tasks receive that job's outcome.
 */
import type { Backend } from '../../../backend/backend.ts';
import { closeJob, STATUS_OF_STATE } from '../store/lifecycle/ending.ts';
import { recordOf } from '../store/format/record.ts';
import { nowIso, type JobStore } from '../store/access/store.ts';
import type { Logger } from '../../../log.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { FollowUps } from '../../../worker/canvas/follow-ups.ts';
import type { Succession } from './job-succession.ts';
import { mirrorOutcome } from '../../../worker/canvas/mirror-outcome.ts';
import { untilWritten } from './until-written.ts';

export interface AlreadyDonePorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly followUps: FollowUps;
  readonly logger: Logger;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
}

export async function completeWithOutcome(
  request: Request,
  { outcome, continues }: Extract<Succession, { kind: 'ended' }>,
  ports: AlreadyDonePorts,
): Promise<void> {
  const { store, logger, signal } = ports;
  const { id, name } = request;
  const status = STATUS_OF_STATE.get(outcome.status) ?? 'completed';
  const message = recordOf(request);
  await untilWritten(() => store.storeMessage(id, message), signal);
  await mirrorOutcome(request, outcome, { ...ports, ids: [...continues, id] });
  await untilWritten(() => store.transitions.setStatus(id, message, status), signal);
  const ending = { status, startedAt: null, completedAt: nowIso() };
  for (const one of [...continues, id]) await untilWritten(() => closeJob(store, one, ending), signal);
  logger.info(`Job ${name}[${id}] does not run: it gets the outcome of a job that is ${status}`, request.logFields);
}
