/**
 * Completes a job without running it, because another job already did the work: the job it was meant to resume, or one
 * with the same unique key. Its callers and follow-up tasks receive that job's outcome.
 */
import type { Backend } from '../../backend/backend.ts';
import { closeJob, STATUS_OF_STATE } from '../../jobs/ending.ts';
import { recordOf } from '../../jobs/record.ts';
import { nowText, type JobStore } from '../../jobs/store.ts';
import type { Logger } from '../../log.ts';
import type { Request } from '../request/request.ts';
import type { FollowUps } from '../canvas/follow-ups.ts';
import { noteJob } from '../../jobs/status-writer.ts';
import type { Succession } from './job-succession.ts';
import { takeOutcome } from '../canvas/mirror-outcome.ts';

export interface EndedBeforePorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly followUps: FollowUps;
  readonly logger: Logger;
}

export async function endAs(
  request: Request,
  { outcome, continues }: Extract<Succession, { kind: 'ended' }>,
  ports: EndedBeforePorts,
): Promise<void> {
  const { store, logger } = ports;
  const { id, name, headers, body } = request;
  const status = STATUS_OF_STATE.get(outcome.status) ?? 'completed';
  const message = recordOf(headers, body, request.deliveryInfo);
  await store.keepMessage(id, message);
  await takeOutcome(request, outcome, { ...ports, ids: [...continues, id] });
  await noteJob(store, id, message, { status });
  const ending = { status, startedAt: null, completedAt: nowText() };
  for (const one of [...continues, id]) await closeJob(store, one, ending);
  logger.info(`Job ${name}[${id}] does not run: it gets the outcome of a job that is ${status}`, request.logFields);
}
