/**
 * Ends a job whose outcome is stored under its own id. That takes several writes. If the worker dies between them, the
 * message is delivered again, and the next worker makes the remaining ones.
 */
import type { Backend } from '../../../backend/backend.ts';
import { continuedJobs, ownerOf } from '../store/resumes/resume-links.ts';
import { closeJob } from '../store/lifecycle/ending.ts';
import type { KnownJob } from '../store/access/known-job.ts';
import type { JobEnding } from '../store/access/transitions.ts';
import { resumedIds } from '../../../protocol/job-message.ts';
import type { JobStatus } from '../store/format/status.ts';
import { nowIso, type JobStore } from '../store/access/store.ts';
import type { Logger } from '../../../log.ts';
import { storedException } from '../../../protocol/exceptions.ts';
import type { ResultRecord, TaskMeta } from '../../../protocol/result-meta.ts';
import { FAILURE } from '../../../protocol/states.ts';
import type { FollowUps } from '../../../worker/canvas/follow-ups.ts';
import type { Request } from '../../../worker/request/request.ts';
import { untilWritten } from './until-written.ts';

export interface JobClosingPorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly followUps: FollowUps;
  readonly logger: Logger;
  /** Aborted when the worker stops. */
  readonly signal: AbortSignal;
}

export interface StartedJob {
  readonly id: string;
  /** IDs of the earlier jobs that this job resumes. They receive the same outcome. */
  readonly continues: readonly string[];
  readonly startedAt: string | null;
  readonly call?: string | undefined;
  /** The job as its start has left it. */
  readonly known?: KnownJob | undefined;
  readonly run?: JobEnding['run'];
  readonly isCancelled?: JobEnding['isCancelled'];
}

/** Copies a job's outcome to the jobs that it resumed, and records the final status of all of them. Never rejects. */
export function closeStartedJob(
  { id, continues, startedAt, call, known, run, isCancelled }: StartedJob,
  status: JobStatus,
  outcome: Omit<ResultRecord, 'taskId'>,
  ports: JobClosingPorts,
): Promise<void> {
  const { store, logger, signal } = ports;
  const completedAt = nowIso();
  const ending: JobEnding = { status, startedAt, call, completedAt, run, isCancelled };
  const close = (): Promise<void> =>
    untilWritten(() => closeJob(store, id, ending, known), signal).catch((error: unknown) => {
      logger.error(`Job ${id}: its final state could not be recorded`, { error });
    });
  if (continues.length === 0) return close();
  return closeFormerJobs(id, continues, { status, startedAt, call, completedAt }, outcome, ports).then(close);
}

async function closeFormerJobs(
  id: string,
  continues: readonly string[],
  ending: JobEnding,
  outcome: Omit<ResultRecord, 'taskId'>,
  { store, backend, logger, signal }: JobClosingPorts,
): Promise<void> {
  for (const old of continues) {
    try {
      await backend.store({ ...outcome, taskId: old });
      await untilWritten(() => closeJob(store, old, ending), signal);
    } catch (error) {
      logger.error(`Job ${id}: its outcome could not be stored for ${old}, which it continues`, { error });
    }
  }
}

/** Ends a job whose worker died after it had stored SUCCESS. */
export async function closeSucceededJob(job: StartedJob, ports: JobClosingPorts): Promise<void> {
  await closeStartedJob(job, 'completed', outcomeOf(await ports.backend.fetch(job.id)), ports);
}

/**
 * Called before the message of a job that was resumed under another id is dropped. A job that resumes a failed one
 * inherits neither its earlier ids nor its chord. So if the failed job's worker died before it had passed the failure
 * on to them, only this message can. Errbacks are not called, so that none is ever called twice.
 */
export async function closeIfFailed({ id, deliveryInfo }: Request, ports: JobClosingPorts): Promise<void> {
  if (!deliveryInfo.redelivered) return;
  const { store, backend, followUps } = ports;
  const [task] = await backend.fetchMany([id]);
  if (task === undefined || task instanceof Error || task.status !== FAILURE) return;
  const [stored, message] = await Promise.all([store.readOne(id), store.messageIfValid(id)]);
  const { record } = stored;
  const exception = storedException(task.result);
  if (record?.resumedAs == null || message === null || exception === null) return;
  // If the new job does continue this one, the stored failure is a copy of its own, and it has notified the canvas.
  const next = await store.messageIfValid(record.resumedAs);
  if (resumedIds(next?.headers ?? {}).includes(id)) return;
  // A chain that the new job has inherited gets that job's outcome.
  const chain = (next?.chain?.length ?? 0) > 0 ? null : message.chain;
  await followUps.followCancelled({ id, ...message, chain }, exception, FAILURE);
  if (record.hasEnded) return;
  const continues = await continuedJobs(store, id, message.headers, ownerOf(stored));
  await closeStartedJob({ id, continues, startedAt: record.startedAt }, 'failed', outcomeOf(task), ports);
}

function outcomeOf({ status, result, traceback, groupId, parentId, children }: TaskMeta): Omit<ResultRecord, 'taskId'> {
  return { state: status, result, traceback, groupId, parentId, children: children ?? [] };
}
