/**
 * Checks unfinished jobs periodically, because Python workers do not update the job index and any process can crash
 * between two steps. The check corrects statuses in the index, completes operations that a crashed manager started, and
 * fails jobs whose worker died.
 */
import { BrokerConnectionError, JobConflictError } from '../errors.ts';
import { closeJob } from '../jobs/ending.ts';
import { FINAL_STATUSES, JOB_STATUSES, PAUSED } from '../jobs/status.ts';
import { momentOf, nowText, type JobStore } from '../jobs/store.ts';
import type { Logger } from '../log.ts';
import { LimitedSet } from '../util/values/limited-set.ts';
import type { JobEndings } from './endings.ts';
import { isHalfCancelled, indexEntryOf, type Job } from './job.ts';
import type { JobReader } from './reader.ts';

export interface UnfinishedPorts {
  readonly store: JobStore;
  readonly reader: JobReader;
  readonly endings: JobEndings;
  /** Sends a job's message if the manager that created the job crashed before sending it. */
  readonly ensureSent: (id: string) => Promise<void>;
  /** Completes a resume or restart that was interrupted by a manager crash. */
  readonly goOn: (id: string) => Promise<unknown>;
  readonly logger: Logger;
}

/**
 * Maximum number of jobs per status in one check. If there are more, the next check continues where this one stopped.
 */
const MOST_AT_ONCE = 500;
/** Minimum interval between two checks. */
const FRESH_MS = 250;
const HOUR = 3600;

const UNFINISHED = JOB_STATUSES.filter((status) => !FINAL_STATUSES.has(status));

export class Unfinished {
  readonly #ports: UnfinishedPorts;
  readonly #offsets = new Map<string, number>();
  #looking: Promise<void> | undefined;
  #lookedAt = -Infinity;
  /** Ids of jobs for which a send failure was already logged, so that it is not logged at every check. */
  readonly #unsendable = new LimitedSet(1000, HOUR, secondsNow);
  /**
   * Ids of resumed jobs whose new job was missing or finished at an earlier check. They are repaired only at a second
   * check, because another process may still have been updating them at the first.
   */
  readonly #doubtful = new LimitedSet(10_000, HOUR, secondsNow);
  /** Ids of paused jobs that are still queued and whose TTL has already been extended. */
  readonly #kept = new LimitedSet(100_000, HOUR, secondsNow);

  constructor(ports: UnfinishedPorts) {
    this.#ports = ports;
  }

  async look(): Promise<void> {
    if (performance.now() - this.#lookedAt < FRESH_MS) return;
    this.#looking ??= this.#lookNow().finally(() => {
      this.#looking = undefined;
      this.#lookedAt = performance.now();
    });
    await this.#looking;
  }

  async #lookNow(): Promise<void> {
    const { store, reader, goOn, ensureSent } = this.#ports;
    const { keys } = store;
    const byStatus = UNFINISHED.map((status) => ({ status, set: keys.index('status', status) }));
    for (const { status, set } of [...byStatus, { status: null, set: keys.index('stopping') }]) {
      const from = this.#offsets.get(set) ?? 0;
      const ids = (await store.redis.command('ZREVRANGE', set, from, from + MOST_AT_ONCE - 1)) as string[];
      this.#offsets.set(set, ids.length < MOST_AT_ONCE ? 0 : from + MOST_AT_ONCE);
      const jobs = await reader.many(ids);
      const there = jobs.filter((job) => job !== null);
      await this.#keep(there);
      await this.#each(
        there.filter(({ isSent }) => !isSent),
        ensureSent,
        'its creator did not send its message, and it cannot be sent here',
      );
      await this.#each(
        [...there.filter(({ isResumeMissed }) => isResumeMissed), ...(await this.#afterResumed(there))],
        // A conflict means that another manager has already resumed or canceled the job.
        (id) => goOn(id).catch(ignoreConflict),
        'it was resumed, but this manager cannot send the new job',
      );
      const open: Job[] = [];
      for (const job of there) if (job.status !== status && !(await this.#close(job))) open.push(job);
      await store.index.put(open.map(indexEntryOf));
      await store.index.drop(ids.filter((_, i) => jobs[i] === null));
    }
  }

  /**
   * Extends the TTL of job keys, so that they do not expire while a job is running or while a paused job is still
   * queued.
   */
  async #keep(jobs: readonly Job[]): Promise<void> {
    const { store } = this.#ports;
    const longAgo = Date.now() - (store.keys.settings.metaSeconds * 1000) / 2;
    for (const { jobId: id, status, state, startedAt } of jobs) {
      const isLongRun = status === 'running' && (momentOf(startedAt) ?? Infinity) <= longAgo;
      const isWaiting = status === 'paused' && state !== PAUSED && !this.#kept.has(id);
      if (!isLongRun && !isWaiting) continue;
      await store.keepBeyond(id, Date.now());
      if (isWaiting) this.#kept.add(id);
    }
  }

  /**
   * Checks resumed jobs. If the new job has finished, its outcome is copied to the old job. Returns the jobs whose
   * manager crashed after storing the new job's id but before creating that job.
   */
  async #afterResumed(jobs: readonly Job[]): Promise<readonly Job[]> {
    const { reader, endings } = this.#ports;
    const resumed = jobs.filter(({ status }) => status === 'resumed');
    const next = await reader.many(resumed.map(({ resumedAs }) => resumedAs ?? ''));
    const dead: Job[] = [];
    for (const [i, job] of resumed.entries()) {
      const its = next[i] ?? null;
      const isMissing = its === null && !job.isResumeSent;
      const hasEnded = its !== null && FINAL_STATUSES.has(its.status) && !its.isLost && !its.isStopping;
      if (!isMissing && !hasEnded) continue;
      if (!this.#doubtful.has(job.jobId)) this.#doubtful.add(job.jobId);
      else if (hasEnded) await endings.endAs(job.jobId, its);
      else dead.push(job);
    }
    return dead;
  }

  /**
   * Calls `send` for each job and logs failures, so that a job that can never be sent does not block the others. Its
   * message may be corrupt, or its queue may be missing from this manager's settings.
   */
  async #each(jobs: readonly Job[], send: (id: string) => Promise<unknown>, why: string): Promise<void> {
    for (const { jobId: id } of jobs) {
      try {
        await send(id);
      } catch (error) {
        if (!this.#unsendable.has(id)) {
          this.#ports.logger.error(`job ${id} waits: ${why}`, { error });
          this.#unsendable.add(id);
        }
        // The broker is unreachable, so the remaining jobs would only wait and fail too.
        if (error instanceof BrokerConnectionError) return;
      }
    }
  }

  /**
   * Records the final status of a job that finished without updating its own keys, because it ran on a Python worker or
   * its worker died. Returns true if the status was recorded.
   */
  async #close(job: Job): Promise<boolean> {
    const { store, endings } = this.#ports;
    const { jobId: id, status, startedAt, completedAt } = job;
    if (!FINAL_STATUSES.has(status)) return false;
    if (job.isLost) {
      await endings.failLost(id);
      return true;
    }
    const stored = await store.readOne(id);
    if (isHalfCancelled(job, stored)) {
      await endings.cancelStanding(id);
      return true;
    }
    // The celeriac worker that is still running this job will record the final status itself.
    if (status === 'cancelled' && stored.record?.instance != null) return false;
    // The final status goes into the job's meta key, which outlives the task result. Skip jobs with missing or corrupt
    // data.
    if (job.problems.length > 0 || stored.meta === null) return false;
    await closeJob(store, id, { status, startedAt, completedAt: completedAt ?? nowText() });
    return true;
  }
}

function secondsNow(): number {
  return performance.now() / 1000;
}

function ignoreConflict(error: unknown): void {
  if (!(error instanceof JobConflictError)) throw error;
}
