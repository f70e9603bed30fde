/**
 * A worker's calls of `finish` for a job whose own outcome the worker stores like that of any task. If it dies before the job
 * has ended, the message is delivered again, and the next worker calls `finish`.
 */
import { resumedIds } from '../../../protocol/job-message.ts';
import { storedException } from '../../../protocol/exceptions.ts';
import type { TaskMeta } from '../../../protocol/result-meta.ts';
import { FAILURE } from '../../../protocol/states.ts';
import type { FollowUps } from '../../../worker/canvas/follow-ups.ts';
import { mirrorOutcome } from '../../../worker/canvas/mirror-outcome.ts';
import type { Request } from '../../../worker/request/request.ts';
import { recordOf } from '../store/format/record.ts';
import { finish, outcomeOf, STATUS_OF_STATE } from '../store/lifecycle/finish.ts';
import type { FinishOptions, FinishPorts, JobOutcome } from '../store/lifecycle/finish.ts';
import { untilWritten } from './until-written.ts';

export interface WorkerFinishPorts extends FinishPorts {
  readonly followUps: FollowUps;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
}

/** Ends a job whose outcome is stored under its own id. Never rejects. */
export function finishStored(
  ports: WorkerFinishPorts,
  id: string,
  outcome: JobOutcome,
  options: FinishOptions,
): Promise<unknown> {
  const write = (): Promise<unknown> => finish(ports, id, outcome, { ...options, isStored: true });
  return untilWritten(write, ports.signal).catch((error: unknown) => {
    ports.logger.error(`Job ${id}: its final state could not be recorded`, { error });
  });
}

/**
 * Ends a job without running it, because another job already did the work: the job it was meant to resume, or one
 * with the same unique key. Its callers and follow-up tasks receive that job's outcome.
 */
export async function finishWithOutcome(
  request: Request,
  outcome: TaskMeta,
  formerIds: readonly string[],
  ports: WorkerFinishPorts,
): Promise<void> {
  const { store, logger, signal } = ports;
  const { id, name } = request;
  const status = STATUS_OF_STATE.get(outcome.status) ?? 'completed';
  const message = recordOf(request);
  await untilWritten(() => store.storeMessage(id, message), signal);
  const stored = await mirrorOutcome(request, outcome, { ...ports, isStored: true });
  await untilWritten(() => store.transitions.setStatus(id, message, status), signal);
  await untilWritten(() => finish(ports, id, stored, { isStored: true, formerIds }), signal);
  logger.info(`Job ${name}[${id}] does not run: it gets the outcome of a job that is ${status}`, request.logFields);
}

/**
 * Called before the message of a job that was resumed under another id is dropped. A job that resumes a failed one
 * inherits neither its earlier ids nor its chord. So if the failed job's worker died before it had passed the failure
 * on to them, only this message can. Errbacks are not called, so that none is ever called twice.
 */
export async function finishIfFailed({ id, deliveryInfo }: Request, ports: WorkerFinishPorts): Promise<void> {
  if (!deliveryInfo.redelivered) return;
  const { store, backend } = ports;
  const [task] = await backend.fetchMany([id]);
  if (task === undefined || task instanceof Error || task.status !== FAILURE) return;
  const [{ record }, message] = await Promise.all([store.readOne(id), store.messageIfValid(id)]);
  const exception = storedException(task.result);
  if (record?.resumedAs == null || message === null || exception === null) return;
  // If the new job does continue this one, the stored failure is a copy of its own, and it has notified the canvas.
  const next = await store.messageIfValid(record.resumedAs);
  if (resumedIds(next?.headers ?? {}).includes(id)) return;
  // A chain that the new job has inherited gets that job's outcome.
  const chain = (next?.chain?.length ?? 0) > 0 ? null : message.chain;
  await ports.follow({ id, ...message, chain }, exception, FAILURE);
  if (!record.hasEnded) await finishStored(ports, id, outcomeOf(task), { message, startedAt: record.startedAt });
}
