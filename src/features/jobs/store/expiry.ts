/**
 * Limits `expires` to the first start of a job, so that an interruption does not cancel half-finished work.
 * Differs from Celery, which checks the expiry at each delivery. Tasks that are not jobs keep that rule.
 */
import type { JobStore, StoredJob } from './store.ts';

/** @param continues - the ids of the jobs that this one resumes */
export async function canExpire(
  store: JobStore,
  stored: StoredJob,
  isLaterAttempt: boolean,
  continues: readonly string[],
): Promise<boolean> {
  if (isLaterAttempt) return false;
  const jobs = [stored, ...(await store.read(continues))];
  // A record that has ended belongs to an earlier call with the same id.
  return !jobs.some(({ record }) => record?.startedAt != null && !record.hasEnded);
}
