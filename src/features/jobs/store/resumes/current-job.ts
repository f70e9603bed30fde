/** Follows a job through its resumes and restarts, each of which gives it a new id. */
import { FINAL_STATUSES, readStatus } from '../format/status.ts';
import type { JobStore, StoredJob } from '../access/store.ts';

/** The job that now carries on an earlier job's work. It may be that job itself. */
export interface CurrentJob {
  readonly id: string;
  /** True if the job's message is not on the broker: it is shelved, or a manager is about to send it. */
  readonly isPaused: boolean;
}

const LINKS = {
  /** A restart that replaces an unfinished job counts as its successor. */
  successors: ({ record }: StoredJob) => record?.resumedAs,
  'successors and restarts': ({ record }: StoredJob) => record?.resumedAs ?? record?.restartedAs,
  predecessors: ({ record, meta }: StoredJob) => record?.resumes ?? meta?.resumed_from,
};

/**
 * Returns a job, and then each job to which its links lead. The last one may have expired, or not exist yet. Other programs
 * write links too, so a cycle ends the series.
 */
export async function series(
  store: JobStore,
  first: string | StoredJob,
  links: keyof typeof LINKS = 'successors',
): Promise<[StoredJob, ...StoredJob[]]> {
  const jobs: [StoredJob] = [typeof first === 'string' ? await store.readOne(first) : first];
  const seen = new Set<string>();
  for (const job of jobs) {
    const next = LINKS[links](job);
    if (next != null && !seen.add(job.id).has(next)) jobs.push(await store.readOne(next));
  }
  return jobs;
}

/**
 * For features that keep a resource for a job while it has no message. Returns null if `id` is not a job, or if the job has
 * finished, was canceled or was restarted.
 */
export async function currentJob(store: JobStore, givenId: string): Promise<CurrentJob | null> {
  for (const { id, record, meta } of await series(store, givenId)) {
    // A successor can be named before it exists, as by a parent's step or a manager of 1.4.6.
    if (record === null) return id === givenId ? null : { id, isPaused: true };
    const status = readStatus(meta?.status);
    if (record.restarts || (status !== null && FINAL_STATUSES.has(status))) return null;
    if (record.resumedAs === null) return { id, isPaused: record.shelvedAt !== null || !record.isSent };
  }
  return null;
}

/** Follows a resumed job to the last of its successors. `isSent` is false if a manager of 1.4.6 has only named that one. */
export async function lastSuccessor(store: JobStore, job: StoredJob): Promise<{ last: StoredJob; isSent: boolean }> {
  const jobs = await series(store, job);
  return { last: jobs.at(-1) ?? job, isSent: jobs.at(-2)?.record?.isResumeSent ?? true };
}

/**
 * Returns the last job that has resumed or restarted the job `id`, or else that job. It may have finished, or not exist yet.
 * @param except - an id that does not count as a successor
 */
export async function latestJob(store: JobStore, id: string, except?: string): Promise<StoredJob> {
  const jobs = await series(store, id, 'successors and restarts');
  return jobs.find((_, at) => jobs[at + 1]?.id === except) ?? (jobs.at(-1) as StoredJob);
}
