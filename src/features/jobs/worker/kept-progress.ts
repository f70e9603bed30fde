/** Keeps the progress of a task, job or not, for its next attempt, and deletes it after a success. */
import { CALL_HEADER } from '../../../protocol/origin.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';
import { isSuspended, type SuccessOutcome } from '../../../tasks/outcome/outcome.ts';
import type { RetryPlan } from '../../../tasks/outcome/predicates.ts';
import type { Parts } from '../../../worker/parts.ts';
import type { RequestOutcome } from '../../../worker/request/end.ts';
import type { Request } from '../../../worker/request/request.ts';
import { predecessors } from '../../continuation/worker/continuation.ts';
import { callOf, inheritedCall, readCall } from '../store/format/call.ts';
import { jobKeys } from '../store/format/keys.ts';
import { Progress } from '../store/journal/call-progress.ts';
import { markRetry } from './retry-marks.ts';

type Ports = Pick<Parts, 'backend' | 'config' | 'logger'>;

/**
 * Passes the call's hash on to the retry, and makes the progress outlast the wait. Returns undefined for a task that
 * cannot have progress, whose retry stays exactly as Celery sends it.
 */
export function keepProgress(request: Request, end: RequestOutcome, ports: Ports): Promise<void> | undefined {
  const { bind, job, defaultRetryDelay } = request.type.definition.options;
  const known = (end.kind === 'retry' ? end.call : undefined) ?? inheritedCall(request.headers.custom);
  // A run that crashed, or the job that this one resumes, may have stored steps that no outcome has reported.
  const mayHaveSteps =
    end.kind === 'retry' ? request.deliveryInfo.redelivered || predecessors.has(request) : bind || job === true;
  if (known === undefined && !mayHaveSteps) return undefined;
  const dueMs = end.kind === 'retry' ? dueTimeOf(end.plan) : Date.now() + defaultRetryDelay * 1000;
  return keep(request, known, dueMs, ports);
}

async function keep(request: Request, known: string | undefined, dueMs: number, ports: Ports): Promise<void> {
  const { id, headers, delivery } = request;
  const { backend, config, logger } = ports;
  const call = known ?? callOf(config, await readCall(config, delivery.raw));
  request.headers = { ...headers, custom: { ...headers.custom, [CALL_HEADER]: call } };
  markRetry(request);
  // wait-gate.ts keeps the progress of a suspended task.
  if (backend.values.progress === undefined || isSuspended(request.end)) return;
  // Not awaited: during an outage of the result backend, the retry would exist only in this process.
  progressOf(id, call, ports)
    .keepPast(dueMs)
    .catch((error: unknown) => logger.warn(`the steps of task ${id} may expire before its next attempt`, { error }));
}

/** Ends the progress of a call that has succeeded. */
export async function endProgress(id: string, { call, clearsCheckpoint }: SuccessOutcome, ports: Ports): Promise<void> {
  if (call === undefined) return;
  const progress = progressOf(id, call, ports);
  await (clearsCheckpoint === true ? progress.clear() : progress.expire()).catch((error: unknown) =>
    ports.logger.warn(`the checkpoint of task ${id} was not deleted`, { error }),
  );
}

/** Returns the time of the next attempt in Unix milliseconds. */
export function dueTimeOf({ eta, countdownSeconds }: RetryPlan): number {
  return (eta === null ? undefined : parseIso8601(eta)?.epochMs) ?? Date.now() + (countdownSeconds ?? 0) * 1000;
}

function progressOf(id: string, call: string, { backend, config }: Ports): Progress {
  return new Progress({ id, keys: jobKeys(config), values: () => backend.values, call: () => call });
}
