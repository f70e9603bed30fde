/** Finds the jobs that are still pending in this manager's result backend, although a worker has reported their end. */
import type { JobStore } from '../../../features/jobs/store/access/store.ts';
import type { Past } from '../../base/past.ts';
import type { UnseenJob } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

export interface PendingJobs {
  readonly store: Pick<JobStore, 'redis' | 'keys'>;
  readonly isPending: (id: string) => Promise<boolean>;
}

/** Of a backlog the oldest jobs have run, but the history may only reach back to the newest. So both ends are read. */
const JOBS_PER_END = 100;
/** The index can be stale, so this many jobs are read to confirm it. */
const MAX_CONFIRMED = 10;

/** Returns the jobs that have ended last, the latest first. It takes one command unless many jobs are pending. */
export async function readUnseenJobs({ store, isPending }: PendingJobs, past: Past): Promise<UnseenJob[]> {
  const range = (from: number, to: number): Promise<string[]> =>
    store.redis.command('ZRANGE', store.keys.index('status', 'pending'), from, to) as Promise<string[]>;
  const oldest = await range(0, JOBS_PER_END - 1);
  const ids = new Set([...oldest, ...(oldest.length < JOBS_PER_END ? [] : await range(-JOBS_PER_END, -1))]);
  const ended = [...ids].flatMap((id) => {
    const { state, steps = [], recordedAtMs: atMs = Infinity } = past.task(id) ?? {};
    // A dead letter has failed without a run, and is pending again once it is requeued.
    const hasRun = steps.at(-2)?.state === 'STARTED' && steps.at(-1)?.isDerived !== true;
    const hasEnded = hasRun && (state === 'SUCCESS' || state === 'FAILURE');
    return hasEnded && Date.now() - atMs >= THRESHOLDS.resultMs ? [{ id, atMs }] : [];
  });
  const latest = ended.sort((a, b) => b.atMs - a.atMs).slice(0, MAX_CONFIRMED);
  const confirmed = await Promise.all(latest.map(({ id }) => isPending(id)));
  return latest.filter((_, at) => confirmed[at]);
}
