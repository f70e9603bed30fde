/**
 * Removes expired jobs from the job index, for deployments without a job manager. Only one worker prunes per interval.
 */
import type { Backend } from '../../../backend/backend.ts';
import { pruneIndex } from '../store/lifecycle/pruning.ts';
import type { JobStore } from '../store/access/store.ts';
import type { Logger } from '../../../log.ts';
import { periodic } from '../../../util/async/periodic.ts';

export interface PruningPorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/** Seconds between pruning runs. The TTL of job metadata is used instead if it is shorter. */
const INTERVAL_SECONDS = 3600;
/**
 * Seconds between checks of whether pruning is due. This is shorter than the interval so that short-lived workers also
 * prune.
 */
const CHECK_SECONDS = 60;

/** Prunes periodically until the signal is aborted. Never rejects. */
export function prunePeriodically({ store, backend, logger, signal }: PruningPorts): Promise<void> {
  const seconds = Math.ceil(Math.min(INTERVAL_SECONDS, store.keys.settings.metaSeconds));
  const prune = async (): Promise<void> => {
    const acquired = await store.redis.command('SET', store.keys.index('pruned'), '1', 'EX', seconds, 'NX');
    if (acquired !== null) await pruneIndex(store, backend, signal);
  };
  return periodic(Math.min(CHECK_SECONDS, seconds), signal, prune, (error) => {
    if (!signal.aborted) logger.warn('Expired jobs could not be removed from the index', { error });
  });
}
