/** Follows a job through its pauses and resumes, for features that keep a resource for it while it has no message. */
import { FINAL_STATUSES, readStatus } from '../format/status.ts';
import type { JobStore, StoredJob } from '../access/store.ts';

/** The job that now carries on an earlier job's work. It may be that job itself. */
export interface CurrentJob {
  readonly id: string;
  /** True if the job's message is not on the broker: it is shelved, or a manager is about to send it. */
  readonly isPaused: boolean;
}

/** A longer chain of resumed jobs is assumed to be a cycle. */
const MAX_RESUMES = 1000;

/** Returns null if `id` is not a job, or if the job has finished, was canceled or was restarted. */
export async function currentJob(store: JobStore, id: string): Promise<CurrentJob | null> {
  for (let [current, resumes] = [id, 0]; resumes < MAX_RESUMES; resumes += 1) {
    const { record, meta } = await store.readOne(current);
    // A successor can be named before it exists, as by a parent's step or a manager of 1.4.6.
    if (record === null) return current === id ? null : { id: current, isPaused: true };
    const status = readStatus(meta?.status);
    if (record.restarts || (status !== null && FINAL_STATUSES.has(status))) return null;
    if (record.resumedAs === null) return { id: current, isPaused: record.shelvedAt !== null || !record.isSent };
    current = record.resumedAs;
  }
  return null;
}

/** Follows a resumed job to the last of its successors. `isSent` is false if a manager of 1.4.6 has only named that one. */
export async function lastSuccessor(store: JobStore, job: StoredJob): Promise<{ last: StoredJob; isSent: boolean }> {
  let last = job;
  let isSent = true;
  for (let resumes = 0; last.record?.resumedAs != null && resumes < MAX_RESUMES; resumes += 1) {
    isSent = last.record.isResumeSent;
    last = await store.readOne(last.record.resumedAs);
  }
  return { last, isSent };
}

/**
 * Returns the last job that has resumed or restarted the job `id`, or else that job. It may have finished, or not exist yet.
 * @param except - an id that does not count as a successor
 */
export async function latestJob(store: JobStore, id: string, except: string): Promise<StoredJob> {
  let job = await store.readOne(id);
  for (let resumes = 0; resumes < MAX_RESUMES; resumes += 1) {
    const next = job.record?.resumedAs ?? job.record?.restartedAs ?? except;
    if (next === except) break;
    job = await store.readOne(next);
  }
  return job;
}
