/**
 * Built-in maintenance tasks that can be scheduled with beat: `celery.cleanup_completed_jobs` and
 * `celery.health_check`. The names match those used by Python job managers. No counterpart in Celery.
 */
import type { FeatureApp } from '../../client/feature.ts';
import { forgetOldJobs, type OldJobs } from './store/lifecycle/forget.ts';
import { requireJobStore } from './store/access/open-store.ts';
import { pruneIndex } from './store/lifecycle/pruning.ts';
import { FINAL_STATUSES, readStatus, type JobStatus } from './store/format/status.ts';
import { nowIso } from './store/access/store.ts';

const DAY_MS = 86_400_000;
/** Smaller than the managers' page, whose check of 1,500 keys can block a busy Redis for more than 20 ms. */
const PRUNING_PAGE = 100;

/** Deletes the jobs with these statuses that finished more than `days` days ago, and returns their number. */
export async function cleanupCompletedJobs(
  app: FeatureApp,
  eraseFailure: OldJobs['eraseFailure'],
  days: unknown = 7,
  statuses: unknown = ['completed'],
): Promise<{ readonly cleaned: number }> {
  if (typeof days !== 'number' || !(days >= 0)) throw new TypeError('days must be a non-negative number');
  const wanted = Array.isArray(statuses) ? statuses.map(readStatus) : [];
  if (
    wanted.length === 0 ||
    !wanted.every((status): status is JobStatus => status !== null && FINAL_STATUSES.has(status))
  ) {
    throw new TypeError(`statuses must be one or more of ${[...FINAL_STATUSES].join(', ')}`);
  }
  const backend = await app.backend();
  const store = await requireJobStore(app);
  const cleaned = await forgetOldJobs(store, backend, {
    statuses: wanted,
    endedBeforeMs: Date.now() - days * DAY_MS,
    eraseFailure,
  });
  await pruneIndex(store, backend, undefined, PRUNING_PAGE);
  return { cleaned };
}

/**
 * Returns the same reply as the Python task `celery.health_check`. The fact that it ran shows that the broker and a
 * worker are working.
 */
export async function healthCheck(app: FeatureApp): Promise<object> {
  return { status: 'healthy', timestamp: nowIso(), workers: await app.control.inspect().active() };
}
