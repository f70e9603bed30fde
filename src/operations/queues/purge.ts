/**
 * Purges queues. As in Celery, a purged task stays PENDING. Counterpart: Control.purge of celery/app/control.py, 5.6.3.
 *
 * Differs from Celery: a chord or chain that depends on a purged task fails, as it does after a revoke. In Celery it
 * waits forever. So does a step that awaits it, and a job ends (purged-ends.ts). The history also remembers which tasks
 * were purged.
 */
import { Places, type PurgeWatch } from '../../broker/places/places.ts';
import type { DetachedList } from '../../broker/places/scripts.ts';
import { MAX_PURGED_IDS, recordPurged } from '../../features/history/purged-tasks.ts';
import { CHILD_MARK } from '../../protocol/child-ids.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { CANVAS_MARKERS, PurgedEnds } from './purged-ends.ts';
import { METADATA_MARKERS } from './unregistered-jobs.ts';

/** Substrings of the messages of jobs that a Python manager has sent, or that have run before. */
const JOB_MARKERS = [...METADATA_MARKERS, CALL_HEADER, '"redelivered"'];

/** Total size of the messages that are read for their task ids, so that a huge queue is still purged quickly. */
const MAX_READ_BYTES = 16 * 1024 * 1024;

/** Purges the queues and returns the number of deleted messages. */
export function purge(ports: OperationsPorts, queues: readonly string[]): Promise<number> {
  return withWatch(ports, (places, watch) => places.purge(queues, watch, ports.appName));
}

/** Finishes a purge whose process has died. After an abort, the list stays for another process. */
export function finishPurge(ports: OperationsPorts, list: DetachedList, signal: AbortSignal): Promise<void> {
  return withWatch(ports, (places, watch) => places.finishPurge(list, watch), signal);
}

async function withWatch<Result>(
  ports: OperationsPorts,
  run: (places: Places, watch: PurgeWatch) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const { redis, settings, historyKeys, logger } = ports;
  const ends = new PurgedEnds(ports);
  const ids: string[] = [];
  const result = await run(new Places(redis, settings), {
    containing: [...CANVAS_MARKERS, CHILD_MARK, ...JOB_MARKERS],
    firstBytes: MAX_READ_BYTES,
    needsAll: () => ends.needsAll(),
    async onPurged(messages, sinceMs) {
      for (const { taskId } of messages) if (taskId !== null && ids.length < MAX_PURGED_IDS) ids.push(taskId);
      await ends.end(messages, sinceMs);
      signal?.throwIfAborted();
    },
  });
  await ends.finish();
  // Redis may still be full, which must not make a finished purge fail.
  await recordPurged(redis, historyKeys, ids).catch((error: unknown) =>
    logger.warn('The purged tasks could not be noted in the history, and will be shown as UNKNOWN', { error }),
  );
  return result;
}
