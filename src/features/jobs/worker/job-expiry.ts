/**
 * Limits `expires` to the first start of a job, so that an interruption does not cancel half-finished work.
 * Differs from Celery, which checks the expiry at each delivery. Tasks that are not jobs keep that rule.
 */
import { LONG_EXPIRED } from '../../../broker/places/reschedule.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { JobStore, StoredJob } from '../store/store.ts';

/** Removes the expiry that the gates, the wait lists and a retry read, unless it stands for a revoke. */
export function liftExpiry(request: Request): void {
  if (request.headers.expires !== LONG_EXPIRED) request.expiresAtMs = null;
}

/** @param continues - the ids of the jobs that this one resumes */
export async function liftExpiryIfStarted(
  store: JobStore,
  request: Request,
  stored: StoredJob,
  continues: readonly string[],
): Promise<void> {
  if (request.expiresAtMs === null) return;
  const jobs = [stored, ...(continues.length > 0 ? await store.read(continues) : [])];
  // A record that has ended belongs to an earlier call with the same id.
  if (request.headers.retries > 0 || jobs.some(({ record }) => record?.startedAt != null && !record.hasEnded))
    liftExpiry(request);
}
