/** The public `Job` object, which is assembled from the job's Redis keys and its task's result. */
import type { TaskMeta } from '../protocol/result-meta.ts';
import { exceptionRepr, pyStr, readWireException } from '../protocol/exceptions.ts';
import { factsOf } from '../features/jobs/store/lifecycle/facts.ts';
import { FINAL_STATUSES, isLost, PAUSED, statusOf, type JobStatus } from '../features/jobs/store/format/status.ts';
import type { IndexEntry } from '../features/jobs/store/access/job-index.ts';
import { parseTimestamp, type StoredJob } from '../features/jobs/store/access/store.ts';
import { loads } from '../protocol/serializers/json.ts';
import { isoformat } from '../protocol/values/iso8601.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { textOrNull } from '../util/values/text-or-null.ts';
import type { JobStep } from '../features/jobs/store/format/journal-fields.ts';
import type { JobWaiting } from '../features/jobs/store/format/job-waiting.ts';
import { asText } from '../protocol/values/as-text.ts';
import { received } from '../protocol/forwarding.ts';
import { tryOr } from '../util/values/try-or.ts';

/** The error with which a job failed. */
export interface JobError {
  /** Name of the Python exception class, such as `ValueError`. */
  readonly type: string;
  /** The error's text, without the class name. */
  readonly message: string;
  /** The stack trace, or null if none was stored. */
  readonly traceback: string | null;
}

/** A job's report of how far it is. `task.progress()` and lists set all named fields, but other reporters may not. */
export interface JobProgress {
  /** The number of finished units of work. */
  readonly current?: number;
  /** The number of all units, or 0 if it is not known. */
  readonly total?: number;
  /** The finished share, as a whole number from 0 to 100. */
  readonly percentage?: number;
  /** The text that the task reported with it. */
  readonly message?: string;
  readonly [field: string]: unknown;
}

/** A snapshot of a job: its status, progress and outcome, and its links to the jobs before and after it. */
export interface Job {
  /** The id of the job, which is also the id of its task. */
  readonly jobId: string;
  /** Name of the job's task, or null if it was not recorded. */
  readonly taskName: string | null;
  /** The stage of the job, derived from `state` and from any pause request. */
  readonly status: JobStatus;
  /** The Celery state of the task, such as `PENDING` or `SUCCESS`. */
  readonly state: string;
  /** The category that was given when the job was created. */
  readonly jobType: string | null;
  /** The owner that was given when the job was created. */
  readonly userId: string | null;
  /** Creation time. Like all times of a job, it is an ISO 8601 string in UTC. */
  readonly createdAt: string | null;
  /** The time at which a worker started the job, or null if none has. */
  readonly startedAt: string | null;
  /** The time at which the job finished, or null if it has not. */
  readonly completedAt: string | null;
  /** Earliest start time, or null if the job starts as soon as a worker is free. */
  readonly eta: string | null;
  /**
   * The latest progress that the task reported. A waiting, paused or failed job keeps it. Except in lists, a resumed job has that
   * of the job that continues it.
   */
  readonly progress: JobProgress | null;
  /** The last 1,000 steps that the job has started, or 100 once it is completed. Empty in job lists, and for a cancelled job. */
  readonly steps?: readonly JobStep[];
  /**
   * The task's `version` under which the job has started. Null in job lists, before the job has stored a step, and once it
   * is cancelled.
   */
  readonly startVersion?: number | null;
  /** The waits of a running job while it is suspended, snoozed or about to be retried. Otherwise null. */
  readonly waiting?: JobWaiting | null;
  /** The task's return value, or null if the task has not succeeded. */
  readonly result: unknown;
  /** True if the result or error was left out of a job list because it is too large. Use `getJob` to read it. */
  readonly isResultOmitted?: boolean;
  /** The error of a failed job, or of a cancelled job that has one stored. Otherwise null. */
  readonly error: JobError | null;
  /** The data that was stored with the job when it was created. */
  readonly metadata: Readonly<Record<string, unknown>>;
  /** Id of the job that this job resumes or restarts. */
  readonly originalJobId: string | null;
  /** Id of the paused or failed job that this job continues, or null if there is none. */
  readonly resumedFrom: string | null;
  /** The time at which the job in `resumedFrom` was resumed. */
  readonly resumedAt: string | null;
  /** Id of the new job that continues this job after it was resumed. */
  readonly resumedAs: string | null;
  /**
   * The job that now continues this one, after any number of resumes, or else this job itself. So its status tells how the work
   * stands, also if this job stays `failed` or `resumed`.
   */
  readonly latest: Pick<Job, 'jobId' | 'status'>;
  /** Set if the job in `resumedAs` runs from the beginning, because this job was restarted before it had finished. */
  readonly replacedByRestart?: true;
  /** Id of the most recent job that restarted this job after it had finished. */
  readonly restartedAs: string | null;
  /**
   * True if a pause was requested but the job is still running. It stops when its task next checks for a pause request.
   */
  readonly isPauseRequested: boolean;
  /** Set if that request cannot be withdrawn, as when the job's message was acknowledged before its run. */
  readonly isPauseFinal?: true;
  /** Node name of the worker that is running the job. */
  readonly worker: string | null;
  /** False if the process that created or requeued the job has not sent its message yet, or crashed before sending it. @internal */
  readonly isSent: boolean;
  /** False if a manager of 1.4.6 has only named the job in `resumedAs`, which may then not exist. @internal */
  readonly isResumeSent: boolean;
  /** True if the job's worker died and the resulting failure has not been stored yet. @internal */
  readonly isLost: boolean;
  /** True if the job was canceled after it started, and its worker has not yet recorded that it stopped. @internal */
  readonly isStopping: boolean;
  /**
   * True if the job was canceled and its worker died before notifying dependent tasks, such as its chain or
   * chord. @internal
   */
  readonly isLostStopping: boolean;
  /** Stored values of the job that could not be parsed, with the reason for each. */
  readonly problems: readonly { readonly key: string; readonly message: string }[];
}

/** The inputs from which a `Job` is built: the job's stored keys, its task's result and the set of live workers. */
export interface JobSources {
  readonly stored: StoredJob;
  readonly task: TaskMeta | Error;
  /** Ids of the celeriac worker processes that are alive, or null if unknown. */
  readonly liveInstances: ReadonlySet<string> | null;
  readonly nowMs: number;
}

/** Builds a `Job` from its stored data. Returns null if the job does not exist. Its `latest` ignores successors (reader.ts). */
export function jobOf({ stored, task, liveInstances, nowMs }: JobSources): Job | null {
  const { id, meta, record } = stored;
  const taskMeta = task instanceof Error ? null : task;
  const facts = factsOf(stored, task, liveInstances);
  const status = statusOf(facts, nowMs);
  if (status === null) return null;
  const problems =
    task instanceof Error ? [...stored.problems, { key: 'result', message: task.message }] : stored.problems;
  const isFinal = FINAL_STATUSES.has(status);
  const isPauseRequested = status === 'running' && (stored.isFlagged || meta?.paused === true);
  return {
    jobId: id,
    taskName: textOrNull(meta?.task_name) ?? textOrNull(taskMeta?.extra['name']),
    status,
    state: facts.state ?? 'PENDING',
    jobType: textOrNull(meta?.job_type),
    userId: textOrNull(meta?.user_id),
    createdAt: textOrNull(meta?.created_at),
    startedAt: textOrNull(meta?.started_at) ?? record?.startedAt ?? null,
    completedAt: isFinal ? (textOrNull(meta?.completed_at) ?? record?.endedAt ?? taskMeta?.dateDone ?? null) : null,
    eta: record?.etaMs == null ? null : isoformat(record.etaMs),
    progress: asText(withoutPause(status, progressOf(taskMeta) ?? lastProgressOf(status, stored))),
    steps: [],
    startVersion: null,
    waiting:
      status === 'running' && record?.waiting != null
        ? { steps: record.waiting.steps, until: record.waiting.until }
        : null,
    result: taskMeta?.status === 'SUCCESS' ? asText(taskMeta.result) : null,
    error: errorOf(status, taskMeta),
    metadata: received(meta?.metadata ?? {}),
    originalJobId: textOrNull(meta?.original_job_id),
    resumedFrom: textOrNull(meta?.resumed_from),
    resumedAt: textOrNull(meta?.resumed_at),
    resumedAs: record?.resumedAs ?? null,
    latest: { jobId: id, status },
    ...(record?.restarts === true && { replacedByRestart: true }),
    restartedAs: record?.restartedAs ?? null,
    isPauseRequested,
    ...(isPauseRequested && !canWithdrawPause(stored) && { isPauseFinal: true }),
    worker: status === 'running' ? (record?.worker ?? null) : null,
    isSent: record === null || (record.isSent && record.deadLetter === null),
    isResumeSent: record?.isResumeSent === true,
    isLost: isLost(facts, status),
    isStopping: status === 'cancelled' && facts.isStarted,
    isLostStopping: status === 'cancelled' && facts.lost === 'gone',
    problems,
  };
}

/** Returns true if the job's events are over. A failed job does not get its successor's outcome, so only `latest` shows that. */
export function isOver({ status, latest }: Job): boolean {
  return FINAL_STATUSES.has(status === 'failed' ? latest.status : status);
}

export function indexEntryOf(job: Job): IndexEntry {
  const { jobId: id, jobType, userId, taskName } = job;
  // If the job's worker died, `job.status` is `failed`, but that is only derived on reading and is not stored in Redis
  // yet. Keep the job under `running` in the index. The periodic check in unfinished.ts, which stores the failure,
  // would never see a job that is indexed as failed.
  const status = job.isLost ? 'running' : job.status;
  return {
    id,
    status,
    jobType,
    userId,
    taskName,
    isStopping: job.isStopping,
    createdMs: parseTimestamp(job.createdAt) ?? Date.now(),
  };
}

/** Returns a notice if the job that a cancel has returned had ended before it. */
export function lateCancelNotice({ jobId, status }: Job): string | undefined {
  if (status === 'cancelled') return undefined;
  return FINAL_STATUSES.has(status)
    ? `Job ${jobId} had already ${status}, so the cancel changed nothing.`
    : `The run of job ${jobId} had already ended, so the cancel changed nothing. Its outcome is not stored yet. If its worker dies first, the job may run again.`;
}

/**
 * True if a running job's pause request can be undone just by clearing its pause flag in Redis.
 * - It cannot if an older Python manager also set `meta.paused`.
 * - On a celeriac worker it requires `acksLate`. A worker that has already seen the flag stops the task anyway, so the
 *   message must still be unacknowledged to be redelivered.
 * - On a Python worker (no `instance`) it always can, because that worker checks only the flag.
 */
export function canWithdrawPause({ isFlagged, meta, record }: StoredJob): boolean {
  return isFlagged && meta?.paused !== true && (record?.acksLate === true || record?.instance == null);
}

/** True for any non-empty string, because Python applications can choose job ids of any format and length. */
export function isJobId(id: unknown): id is string {
  return typeof id === 'string' && id !== '';
}

function progressOf(task: TaskMeta | null): JobProgress | null {
  if (task === null || (task.status !== 'PROGRESS' && task.status !== PAUSED)) return null;
  return isObjectNotArray(task.result) ? task.result : null;
}

function lastProgressOf(status: JobStatus, { record }: StoredJob): JobProgress | null {
  if (record?.lastProgress == null || status === 'completed' || status === 'cancelled') return null;
  try {
    const progress = loads(record.lastProgress);
    return isObjectNotArray(progress) ? progress : null;
  } catch {
    return null;
  }
}

/** A job that goes on keeps the progress of its pause until its next report, but the text of a list's pause is outdated. */
function withoutPause(status: JobStatus, progress: JobProgress | null): JobProgress | null {
  const { message, ...amounts } = progress ?? {};
  return status !== 'paused' && typeof message === 'string' && /^Paused after \d/u.test(message) ? amounts : progress;
}

type Failure = Pick<TaskMeta, 'result' | 'traceback'>;

/**
 * Returns the exception stored as a task's result, or null if the result is not an exception. That happens if the
 * worker died before storing a failure, or if another program wrote the result.
 */
function exceptionOf(task: Failure | null): ReturnType<typeof readWireException> {
  return tryOr(() => (task === null ? null : readWireException(task.result)), null);
}

export function errorOf(status: JobStatus, task: Failure | null): JobError | null {
  if (status !== 'failed' && status !== 'cancelled') return null;
  const exception = exceptionOf(task);
  if (exception === null) {
    return status === 'failed'
      ? { type: 'Error', message: 'the cause of the failure is unknown', traceback: null }
      : null;
  }
  const message = pyStr(exception.exc_message);
  return {
    type: exception.exc_type,
    message: message === '' ? exceptionRepr(exception) : message,
    traceback: task?.traceback ?? null,
  };
}
