/**
 * Purges queues. As in Celery, a purged task stays PENDING. Counterpart: Control.purge of celery/app/control.py, 5.6.3.
 *
 * Differs from Celery: a chord or chain that depends on a purged task fails, as it does after a revoke. In Celery it
 * waits forever. The history also remembers which tasks were purged.
 */
import type { Message } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { InvalidTaskError, TaskRevokedError } from '../../errors.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { MAX_PURGED_IDS, recordPurged } from '../../features/history/purged-tasks.ts';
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
    if (failure !== undefined || !CANVAS_MARKERS.some((marker) => raw.includes(marker))) return;
    const embed = (await bodyOf(envelope, config))?.embed ?? null;
    if (embed === null) return;
    try {
      const { id, group: groupId, groupIndex } = readHeaders(envelope);
      const followUps = await ports.followUps();
      if (followUps.backend.isEnabled)
        await followCancelled({ id, groupId, groupIndex, headers: envelope.headers, ...embed }, exception, followUps);
    } catch (error) {
      // An invalid message affects only itself. Any other error probably means that the result backend is unreachable.
      // Remember it, so that the remaining messages are purged without updating their chords and chains, instead of
      // each waiting for the backend.
      if (!(error instanceof InvalidTaskError)) failure = error;
    }
  };
  const ids: string[] = [];
  const purged = await new Places(redis, settings).purge(queues, {
    containing: CANVAS_MARKERS,
    firstBytes: MAX_READ_BYTES,
    onPurged(message) {
      if (message.taskId !== null && ids.length < MAX_PURGED_IDS) ids.push(message.taskId);
      return failFollowers(message);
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
