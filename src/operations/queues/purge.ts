/**
 * Purges queues. As in Celery, a purged task stays PENDING. Counterpart: Control.purge of celery/app/control.py, 5.6.3.
 *
 * Differs from Celery: a chord or chain that depends on a purged task fails, as it does after a revoke. In Celery it
 * waits forever. So does a step that awaits it, and a job that has started fails. The history also remembers which tasks
 * were purged.
 */
import type { Message } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { InvalidTaskError, TaskRevokedError } from '../../errors.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { MAX_PURGED_IDS, recordPurged } from '../../features/history/purged-tasks.ts';
import type { IdleJobPorts } from '../../features/jobs/store/lifecycle/ending.ts';
import { jobKeysAt } from '../../features/jobs/store/format/keys.ts';
import { failLostJob, needsMessage } from '../../features/jobs/upkeep/lost-jobs.ts';
import { readStatus } from '../../features/jobs/store/format/status.ts';
import { JobStore } from '../../features/jobs/store/access/store.ts';
import { CHILD_MARK, isChildId } from '../../protocol/child-ids.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import { REVOKED } from '../../protocol/states.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { base64Forms, bodyOf } from '../../canvas/unsent-ids.ts';
import type { OperationsPorts } from '../base/ports.ts';

/**
 * Substrings that identify a message that belongs to a group or has a chain in its body. Each is listed with and
 * without a space after the colon, because Python's JSON has one and JavaScript's does not.
 */
const CANVAS_MARKERS = ['', ' '].flatMap((blank) => [`"group":${blank}"`, ...base64Forms(`"chain":${blank}[{`)]);

/** Total size of the messages that are read for their task ids, so that a huge queue is still purged quickly. */
const MAX_READ_BYTES = 16 * 1024 * 1024;

/** Purges the queues and returns the number of deleted messages. */
export async function purge(ports: OperationsPorts, queues: readonly string[]): Promise<number> {
  const { redis, settings, config, logger } = ports;
  const exception = toWireException(new TaskRevokedError('purged'));
  let failure: unknown;
  const failFollowers = async ({ raw, envelope }: Message): Promise<void> => {
    if (!CANVAS_MARKERS.some((marker) => raw.includes(marker))) return;
    const embed = (await bodyOf(envelope, config))?.embed ?? null;
    if (embed === null) return;
    const { id, group: groupId, groupIndex } = readHeaders(envelope);
    const followUps = await ports.followUps();
    if (followUps.backend.isEnabled)
      await followCancelled({ id, groupId, groupIndex, headers: envelope.headers, ...embed }, exception, followUps);
  };
  const notify = async (message: Message): Promise<void> => {
    const { taskId, envelope } = message;
    if (taskId !== null && CALL_HEADER in envelope.headers && (await failJob(ports, taskId))) return;
    await failFollowers(message);
    const backend = taskId !== null && isChildId(taskId) ? await ports.backend() : null;
    if (taskId !== null && backend?.isEnabled === true)
      await backend.store({ taskId, state: REVOKED, result: exception, traceback: null, children: [] });
  };
  const ids: string[] = [];
  const purged = await new Places(redis, settings).purge(queues, {
    containing: [...CANVAS_MARKERS, CHILD_MARK, CALL_HEADER],
    firstBytes: MAX_READ_BYTES,
    async onPurged(message) {
      if (message.taskId !== null && ids.length < MAX_PURGED_IDS) ids.push(message.taskId);
      if (failure !== undefined) return;
      await notify(message).catch((error: unknown) => {
        // An invalid message affects only itself. Any other error probably means that the result backend is unreachable.
        // Remember it, so that the remaining messages are purged without updating their chords and chains, instead of
        // each waiting for the backend.
        if (!(error instanceof InvalidTaskError)) failure = error;
      });
    },
  });
  // Redis may still be full, which must not make a finished purge fail.
  await recordPurged(redis, new HistoryKeys(settings.keys), ids).catch((error: unknown) =>
    logger.warn('The purged tasks could not be noted in the history, and will be shown as UNKNOWN', { error }),
  );
  if (failure !== undefined)
    logger.warn('Chords and chains of purged tasks could not be marked as failed, and are still waiting', {
      error: failure,
    });
  return purged;
}

/**
 * Fails a job that waited for its next run, so that it can be resumed. Returns false for any other task. The upkeep finds
 * the jobs that this misses, but only minutes later.
 */
async function failJob(ports: OperationsPorts, id: string): Promise<boolean> {
  const backend = await ports.backend();
  if (backend.redis === null) return false;
  const store = new JobStore(backend.redis, await jobKeysAt(backend.redis, ports.config));
  const job = await store.readOne(id);
  if (job.record === null || job.record.instance !== null || !needsMessage(job)) return false;
  if (readStatus(job.meta?.status) === 'cancelled') return false;
  const follow: IdleJobPorts['follow'] = async (task, exception, state) =>
    followCancelled(task, exception, await ports.followUps(), state);
  await failLostJob({ store, backend, follow, logger: ports.logger }, id, await store.messageIfValid(id), 'was purged');
  return true;
}
