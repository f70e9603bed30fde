/** Keeps the progress of a task, job or not, for its next attempt, and deletes it after a success. */
import { CALL_HEADER } from '../../../protocol/origin.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';
import { etaOf } from '../../../protocol/waits.ts';
import type { SuccessOutcome } from '../../../tasks/outcome/outcome.ts';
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
  const { bind, job } = request.type.definition.options;
  const known = ('call' in end ? end.call : undefined) ?? inheritedCall(request.headers.custom);
  // A run that crashed, or the job that this one resumes, may have stored steps that no outcome has reported.
  const mayHaveSteps =
    end.kind === 'lost' ? bind || job === true : request.deliveryInfo.redelivered || predecessors.has(request);
  return known !== undefined || mayHaveSteps ? keep(request, known, ports) : undefined;
}

async function keep(request: Request, known: string | undefined, ports: Ports): Promise<void> {
  const { id, headers, delivery } = request;
  const { backend, config, logger } = ports;
  const call = known ?? callOf(config, await readCall(config, delivery.raw));
  request.headers = { ...headers, custom: { ...headers.custom, [CALL_HEADER]: call } };
  markRetry(request);
  // wait-gate.ts keeps the progress of a suspended task.
  if (backend.values.progress === undefined || request.end?.kind === 'suspended') return;
  // Not awaited: during an outage of the result backend, the retry would exist only in this process.
  progressOf(id, call, ports)
    .keepPast(dueTimeOf(request))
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
export function dueTimeOf({ end, type }: Request): number {
  if (end?.kind === 'suspended') return etaOf(end.waits);
  if (end?.kind !== 'retry') return Date.now() + type.definition.options.defaultRetryDelay * 1000;
  const { eta, countdownSeconds } = end.plan;
  return (eta === null ? undefined : parseIso8601(eta)?.epochMs) ?? Date.now() + (countdownSeconds ?? 0) * 1000;
}

function progressOf(id: string, call: string, { backend, config }: Ports): Progress {
  return new Progress({ id, keys: jobKeys(config), values: () => backend.values, call: () => call });
}
