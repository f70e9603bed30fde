/**
 * Ends a job, for workers, managers and purges alike. Any process may die between two of these writes, so each can be
 * repeated, and the job's record comes last. Until then repairs.ts can tell what is missing.
 *
 *   1. the mark of a cancel that no worker will receive, and the job's lock (idle-cancels.ts)
 *   2. the job's chord, and the rest of its chain
 *   3. for each former id: its state, its children if it is cancelled, and its record
 *   4. the same for the job's own id
 */
import type { Backend } from '../../../../backend/backend.ts';
import { IllegalStateError, TaskRevokedError } from '../../../../errors.ts';
import type { Logger } from '../../../../log.ts';
import { storedException, toWireException, type WireException } from '../../../../protocol/exceptions.ts';
import type { ResultRecord, TaskMeta } from '../../../../protocol/result-meta.ts';
import { FAILURE, IGNORED, REJECTED, REVOKED, SUCCESS } from '../../../../protocol/states.ts';
import { isOutage } from '../../../../redis/base/classify-error.ts';
import { continuedJobs, ownerOf } from '../resumes/resume-links.ts';
import type { KnownJob } from '../access/known-job.ts';
import { beginIdleCancel, type JobLocks } from './idle-cancels.ts';
import { keepLastProgress } from './last-progress.ts';
import type { MessageRecord } from '../format/record.ts';
import { nowIso, type JobStore } from '../access/store.ts';
import type { JobStatus } from '../format/status.ts';
import type { JobEnding } from '../access/transitions.ts';

/** Maps each final task state to the job status that it implies. */
export const STATUS_OF_STATE: ReadonlyMap<string, JobStatus> = new Map<string, JobStatus>([
  [SUCCESS, 'completed'],
  [IGNORED, 'completed'],
  [FAILURE, 'failed'],
  [REJECTED, 'failed'],
  [REVOKED, 'cancelled'],
]);

/** A final state, as the result backend stores it. */
export type JobOutcome = Omit<ResultRecord, 'taskId'>;

/** Returns the outcome of a job that fails without a run, or is cancelled if the error is a TaskRevokedError. */
export function failure(error: Error): JobOutcome & { readonly result: WireException } {
  const state = error instanceof TaskRevokedError ? REVOKED : FAILURE;
  return { state, result: toWireException(error), traceback: null, children: [] };
}

export const CANCELLED = failure(new TaskRevokedError('revoked'));
export const PURGED = failure(new TaskRevokedError('purged'));

/** Returns the error of a job without a message, after which it can be resumed. @param fate - what has happened to the message */
export function messageLoss(id: string, fate: string): Error {
  const advice = 'Resume the job to go on from its steps, or restart it if it has none';
  return new IllegalStateError(`The message of job ${id} ${fate}. ${advice}`);
}

export function outcomeOf({ status, result, traceback, groupId, parentId, children }: TaskMeta): JobOutcome {
  return { state: status, result, traceback, groupId, parentId, children: children ?? [] };
}

export interface FinishPorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly logger: Logger;
  readonly pythonLocks: JobLocks;
  /** Reports a cancel or failure to the job's chord and to the rest of its chain. Safe to call more than once. */
  readonly follow: (
    task: MessageRecord & { readonly id: string },
    exception: WireException,
    state: typeof REVOKED | typeof FAILURE,
  ) => Promise<void>;
}

export interface FinishOptions extends Partial<Omit<JobEnding, 'status' | 'outcome'>> {
  /** True if the job's own id has its state already. Its chord and chain are then left to the process that has stored it. */
  readonly isStored?: boolean;
  /** True for a cancel that no worker will receive a message for. */
  readonly isIdleCancel?: boolean;
  /** By default the stored message. With null, no chord or chain is notified. */
  readonly message?: MessageRecord | null;
  /** The ids of the jobs that this one continues. By default those that the message names, and Redis confirms. */
  readonly formerIds?: readonly string[] | undefined;
  /** The job as this process has last written it. */
  readonly known?: KnownJob | undefined;
}

/**
 * Gives a job and its former ids an outcome, and returns those ids. A stored SUCCESS is not overwritten.
 */
export async function finish(
  ports: FinishPorts,
  id: string,
  outcome: JobOutcome,
  options: FinishOptions = {},
): Promise<readonly string[]> {
  const { store, backend, logger } = ports;
  const { isStored = false, startedAt = null, completedAt = nowIso(), call } = options;
  const status = STATUS_OF_STATE.get(outcome.state) ?? 'completed';
  const ending = { status, startedAt, completedAt, call };
  let { message, formerIds } = options;
  if (options.isIdleCancel) await beginIdleCancel(store, id, ports.pythonLocks);
  if (message === undefined && !(isStored && formerIds)) message = await store.messageIfValid(id);
  if (message && !isStored)
    await ports.follow({ id, ...message }, outcome.result as WireException, status === 'failed' ? FAILURE : REVOKED);
  formerIds ??= await formerIdsOf(store, id, message);
  if (status === 'failed' && !isStored) await keepLastProgress(ports, id, formerIds);
  for (const formerId of formerIds) {
    try {
      await backend.store({ ...outcome, taskId: formerId });
      await closeRecord(store, formerId, ending);
    } catch (error) {
      if (isOutage(error)) throw error;
      // The id stays `resumed`, so a later check gives it the outcome.
      logger.error(`Job ${id}: its outcome could not be stored for ${formerId}, which it continues`, { error });
    }
  }
  if (!isStored) await backend.store({ ...outcome, taskId: id });
  const { run, ifCarrier, isExpired, known } = options;
  await closeRecord(store, id, { ...ending, run, ifCarrier, isExpired }, known);
  return formerIds;
}

/** Ends a cancelled job that has no message on the broker. If a purge has cancelled it, that stays its reason. */
export async function finishIdleCancel(ports: FinishPorts, id: string): Promise<void> {
  const { task } = await ports.store.actions.inspect(id);
  const isPurged = !(task instanceof Error) && storedException(task.result)?.exc_message[0] === 'purged';
  await finish(ports, id, isPurged ? PURGED : CANCELLED, { isIdleCancel: true });
}

async function formerIdsOf(store: JobStore, id: string, message?: MessageRecord | null): Promise<readonly string[]> {
  return message ? continuedJobs(store, id, message.headers, ownerOf(await store.readOne(id))) : [];
}

function closeRecord(store: JobStore, id: string, ending: JobEnding, known?: KnownJob): Promise<unknown> {
  const end = (): Promise<unknown> => store.transitions.end(id, ending, known);
  // The end of a cancelled job deletes the journal that names its children. Beside an expired message, they are another call's.
  return ending.status === 'cancelled' && !ending.isExpired ? store.revokeChildren(id).then(end) : end();
}
