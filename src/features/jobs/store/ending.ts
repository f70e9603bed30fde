/** Records the final status of a job. Used by both workers and the job manager. */
import type { Backend } from '../../../backend/backend.ts';
import { UNKNOWN_CALL } from '../../../backend/progress.ts';
import { TaskRevokedError } from '../../../errors.ts';
import { toWireException, type WireException } from '../../../protocol/exceptions.ts';
import { FAILURE, IGNORED, REJECTED, REVOKED, SUCCESS } from '../../../protocol/states.ts';
import { continuedJobs, ownerOf } from './continuation.ts';
import { userOf, type JobMeta } from './meta.ts';
import type { MessageRecord } from './record.ts';
import { parseTimestamp, nowIso, type JobStore } from './store.ts';
import type { IndexEntry } from './job-index.ts';
import type { JobStatus } from './status.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';

/** Maps each final task state to the job status that it implies. */
export const STATUS_OF_STATE: ReadonlyMap<string, JobStatus> = new Map<string, JobStatus>([
  [SUCCESS, 'completed'],
  [IGNORED, 'completed'],
  [FAILURE, 'failed'],
  [REJECTED, 'failed'],
  [REVOKED, 'cancelled'],
]);

export interface JobEnding {
  readonly status: JobStatus;
  /** Start time of the job, or null if it never started or the time was not recorded. */
  readonly startedAt: string | null;
  readonly completedAt: string;
  /** The call that has ended, if it is known. A success leaves the progress of other calls with the same id. */
  readonly call?: string | undefined;
}

/** Records that a job has finished, and deletes the data that is needed only to resume it. */
export async function closeJob(store: JobStore, id: string, ending: JobEnding): Promise<void> {
  const { status, startedAt, completedAt } = ending;
  if (status === 'cancelled') await store.revokeChildren(id);
  const updatedMeta = await store.changeMeta(id, (meta) => ({
    ...meta,
    // The worker normally writes `started_at` when the job starts. But a job manager may create `job:meta:<id>` only
    // after sending the message, so a fast worker may have had no meta to write to. Fill the time in now.
    started_at: meta.started_at ?? startedAt,
    completed_at: completedAt,
    status,
    ...(meta.paused === true ? { paused: false } : {}),
  }));
  await store.release(id, ending);
  if (updatedMeta?.forgotten === true) {
    await store.delete(store.keys.record(id), store.keys.checkpoint(id), store.keys.results(id));
    return;
  }
  // Delete the job's saved progress (its checkpoint and per-item results), unless it failed: a failed job can still be
  // resumed from there.
  if (status !== 'failed')
    await store.forgetProgress(id, status === 'completed' ? (ending.call ?? UNKNOWN_CALL) : undefined);
  await store.index.put([indexEntry(id, updatedMeta ?? {}, status)]);
}

/** The final state of a job that no worker is running, because it was canceled or its worker died. */
export interface IdleJobOutcome {
  readonly state: typeof REVOKED | typeof FAILURE;
  readonly exception: WireException;
}

export const CANCELLED: IdleJobOutcome = {
  state: REVOKED,
  exception: toWireException(new TaskRevokedError('revoked')),
};

export interface IdleJobPorts {
  readonly store: JobStore;
  readonly backend: Backend;
  /** Reports the final state to the job's chord and to the rest of its chain. Safe to call more than once. */
  readonly follow: (
    task: MessageRecord & { readonly id: string },
    exception: WireException,
    state: IdleJobOutcome['state'],
  ) => Promise<void>;
}

/**
 * Stores the final state of a job that no worker is running, and of the earlier jobs that it resumed. The job's chord
 * and chain are notified before the state is stored, so after a crash in between, the job is simply finished again. A
 * stored SUCCESS is not overwritten.
 *
 * @param message - the job's message, or null if it is unknown. In that case, the chord and chain are not notified.
 */
export async function finishIdleJob(
  { store, backend, follow }: IdleJobPorts,
  id: string,
  message: MessageRecord | null,
  { state, exception }: IdleJobOutcome,
): Promise<void> {
  if (message !== null) await follow({ id, ...message }, exception, state);
  const status = state === REVOKED ? 'cancelled' : 'failed';
  const continued = await continuedJobs(store, id, message?.headers ?? {}, ownerOf(await store.readOne(id)));
  for (const one of [...continued, id]) {
    await backend.store({ taskId: one, state, result: exception, traceback: null, children: [] });
    await closeJob(store, one, { status, startedAt: null, completedAt: nowIso() });
  }
}

export function indexEntry(id: string, meta: JobMeta, status: JobStatus): IndexEntry {
  return {
    id,
    createdMs: parseTimestamp(meta.created_at) ?? Date.now(),
    status,
    jobType: textOrNull(meta.job_type ?? meta.metadata?.['job_type']),
    userId: userOf(meta.user_id ?? meta.metadata?.['user_id']),
    taskName: textOrNull(meta.task_name),
  };
}
