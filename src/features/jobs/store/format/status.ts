/**
 * Derives a job's status from its stored data. The Celery state is authoritative for the task itself. The other facts
 * show whether the job was paused, resumed or canceled. The table covers all cases:
 *
 *   state                          status
 *   any, if a run has ended        the recorded end, unless a later call has stored an outcome or PAUSED
 *     without storing its outcome
 *   SUCCESS, IGNORED               completed
 *   FAILURE, REJECTED              failed
 *   any other                      cancelled if the meta has that status, even if the task still stores states
 *   REVOKED                        running until the task stops; then cancelled, or paused if an older Python manager
 *                                  used the revoke to pause it; resumed once it continues under another id
 *   PAUSED                         paused; resumed once it continues under another id
 *   none, PENDING, RECEIVED        paused while the pause flag is set; scheduled before its ETA; otherwise pending.
 *                                  Treated as STARTED once a celeriac worker has started the job, because tasks that
 *                                  ignore results store no state
 *   RETRY                          paused while the pause flag is set and no attempt runs; otherwise running
 *   STARTED, PROGRESS, any other   running, unless it has stopped for a pause. If the worker died: paused or pending
 *                                  if the message is requeued, failed if the message was acknowledged early
 *   any of the last three rows     as RETRY while the job waits between two runs
 *   nothing stored at all          no such job (null)
 */
import { FAILURE, PENDING, RECEIVED, REJECTED, RETRY, REVOKED, SUCCESS, IGNORED } from '../../../../protocol/states.ts';

export const JOB_STATUSES = [
  'pending',
  'scheduled',
  'running',
  'paused',
  'resumed',
  'completed',
  'failed',
  'cancelled',
] as const;

/** The stage of a job. `scheduled` waits for its ETA, and `resumed` continues under the id in `resumedAs`. */
export type JobStatus = (typeof JOB_STATUSES)[number];

export const PAUSED = 'PAUSED';

/**
 * Older Python job managers pause a job by revoking it and setting `paused` in its metadata. This is how long to wait
 * after a revoke for that flag.
 */
export const PAUSE_GRACE_MS = 2000;

/** The statuses after which a job no longer changes. */
export const FINAL_STATUSES: ReadonlySet<JobStatus> = new Set<JobStatus>(['completed', 'failed', 'cancelled']);

export interface JobFacts {
  /**
   * True if the job exists: Redis has its meta (`job:meta:<id>` or `job_meta:<id>`), a message stored by a pause, or a
   * task state.
   */
  readonly isKnown: boolean;
  /** The Celery state of the task, or null if it was never stored or has expired. */
  readonly state: string | null;
  /** True if the stored task state cannot be decoded. */
  readonly isStateCorrupt: boolean;
  /** True if the pause flag `job:pause:<id>` is set. */
  readonly isFlagged: boolean;
  /** True if the job has stopped for a pause, and its message is stored in `celeriac:job:<id>` until it is resumed. */
  readonly isShelved: boolean;
  /** True if the meta contains `paused: true`, which older Python managers write. */
  readonly isMarkedPaused: boolean;
  /** True if the job was resumed under a new id. */
  readonly isResumed: boolean;
  /** True if a celeriac worker has started the job. */
  readonly isStarted: boolean;
  /** True between two runs of a job that is suspended, snoozed or about to be retried. */
  readonly isWaiting?: boolean;
  /** The final status of a job whose outcome was ignored or lost, so that `state` is left over from before its end. */
  readonly unstoredEnd?: JobStatus | null;
  /**
   * The final status in `celeriac:job:<id>`, or else the status in `job:meta:<id>`. Used when the Celery task state is
   * missing.
   */
  readonly metaStatus: JobStatus | null;
  /** The job's ETA, in Unix milliseconds. */
  readonly etaMs: number | null;
  /**
   * Set if the worker that ran the job has died. `requeued`: the job runs again, because its message was
   * unacknowledged. `gone`: it does not, because the message was acknowledged before the run. Null if the worker is
   * alive or its status is unknown.
   */
  readonly lost: 'requeued' | 'gone' | null;
}

export function statusOf(facts: JobFacts, nowMs: number): JobStatus | null {
  const { state, metaStatus, isResumed } = facts;
  if (!facts.isKnown) return null;
  const isPaused = facts.isFlagged || facts.isShelved || facts.isMarkedPaused;
  if (facts.isStateCorrupt) return metaStatus ?? 'failed';
  if (facts.unstoredEnd != null) return facts.unstoredEnd;
  if (state === SUCCESS || state === IGNORED) return 'completed';
  if (state === FAILURE || state === REJECTED) return 'failed';
  // A canceled job may run on for a while and store states such as PROGRESS. Report it as canceled regardless; only a
  // success or failure (handled above) takes precedence.
  if (metaStatus === 'cancelled') return 'cancelled';
  switch (state) {
    case REVOKED:
      if (isResumed) return metaStatus === 'completed' || metaStatus === 'failed' ? metaStatus : 'resumed';
      // The REVOKED state is stored as soon as the revoke arrives, but that does not stop a running task. So the job is
      // still running if a live worker has started it and it has not stopped for a pause.
      if (facts.isStarted && !facts.isShelved && facts.lost === null) return 'running';
      return facts.isMarkedPaused ? 'paused' : 'cancelled';
    case PAUSED:
      return isResumed ? 'resumed' : 'paused';
    case null:
    case PENDING:
    case RECEIVED:
      // These states also appear when a finished task's result has expired or was never stored. So if the job's own
      // Redis keys have a final status (`metaStatus`), use that.
      if (metaStatus !== null && FINAL_STATUSES.has(metaStatus)) return metaStatus;
      if (isResumed) return 'resumed';
      if (facts.isStarted && !facts.isShelved) return startedStatus(facts, isPaused);
      if (isPaused) return 'paused';
      if (facts.isWaiting === true) return 'running';
      return facts.etaMs !== null && facts.etaMs > nowMs ? 'scheduled' : 'pending';
    case RETRY:
      if (isResumed) return 'resumed';
      // The next attempt starts before it replaces this state.
      return isPaused && !(facts.isStarted && facts.lost === null) ? 'paused' : 'running';
    default:
      if (isResumed) return 'resumed';
      if (facts.isWaiting === true && isPaused) return 'paused';
      // A worker that has lost its lease can still store progress, after another worker has paused the job.
      return facts.isShelved ? 'paused' : startedStatus(facts, isPaused);
  }
}

/**
 * Returns true if the job's worker died and no outcome has been stored yet, so the job's chord and chain are still
 * waiting for it.
 */
export function isLost(facts: JobFacts, status: JobStatus | null): boolean {
  const hasFailed = facts.state === FAILURE || facts.state === REJECTED || facts.isStateCorrupt;
  return status === 'failed' && facts.lost === 'gone' && facts.metaStatus !== 'failed' && !hasFailed;
}

function startedStatus({ lost }: JobFacts, isPaused: boolean): JobStatus {
  if (lost === 'gone') return 'failed';
  if (lost === 'requeued') return isPaused ? 'paused' : 'pending';
  return 'running';
}

/** Parses a job status, ignoring case. Returns null if the value is not a known status. */
export function readStatus(value: unknown): JobStatus | null {
  const text = typeof value === 'string' ? value.toLowerCase() : '';
  return JOB_STATUSES.find((status) => status === text) ?? null;
}
