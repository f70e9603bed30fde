/** Predicts whether a worker will discard a message because of its `expires`. */
import type { Found } from '../../broker/places/place.ts';
import { LONG_EXPIRED } from '../../broker/places/reschedule.ts';
import { continuedJobs, ownerOf } from '../../features/jobs/store/resumes/resume-links.ts';
import { canExpire } from '../../features/jobs/store/lifecycle/expiry.ts';
import { timeIn } from './message-times.ts';
import { jobStoreOf, type OperationsPorts } from './ports.ts';
import { isLaterAttempt } from '../../protocol/origin.ts';

/** Returns false for an expiry that stands for a revoke, and for a job that has started. */
export async function hasExpired(ports: Pick<OperationsPorts, 'backend' | 'config'>, message: Found): Promise<boolean> {
  const { headers } = message.envelope;
  const expiresAtMs = timeIn(message, 'expires')?.getTime() ?? Infinity;
  if (headers['expires'] === LONG_EXPIRED || expiresAtMs >= Date.now()) return false;
  const store = await jobStoreOf(ports);
  if (store === null || message.taskId === null) return true;
  const stored = await store.readOne(message.taskId);
  const continues = await continuedJobs(store, stored.id, headers, ownerOf(stored, headers));
  const isJob = stored.record !== null || stored.meta !== null || continues.length > 0;
  return !isJob || canExpire(store, stored, isLaterAttempt(headers), continues);
}
