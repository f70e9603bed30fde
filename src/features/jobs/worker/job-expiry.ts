/** Applies the rule of ../store/expiry.ts to a worker's requests. */
import { LONG_EXPIRED } from '../../../broker/places/reschedule.ts';
import type { Request } from '../../../worker/request/request.ts';
import type { JobStore, StoredJob } from '../store/store.ts';
import { canExpire } from '../store/expiry.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';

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
  if (!(await canExpire(store, stored, isLaterAttempt(request.headers, request.headers.custom), continues)))
    liftExpiry(request);
}
