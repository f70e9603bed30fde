/**
 * Purges queues. As in Celery, a purged task stays PENDING. Counterpart: Control.purge of celery/app/control.py, 5.6.3.
 *
 * Differs from Celery: a chord or chain that depends on a purged task fails, as it does after a revoke. In Celery it
 * waits forever.
 */
import type { Message } from '../../broker/places/place.ts';
import { Places } from '../../broker/places/places.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { InvalidTaskError, TaskRevokedError } from '../../errors.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { base64Forms, bodyOf } from './followers.ts';
import type { OperationsPorts } from './ports.ts';

/**
 * Substrings that identify a message that belongs to a group or has a chain in its body. Each is listed with and
 * without a space after the colon, because Python's JSON has one and JavaScript's does not.
 */
const CANVAS_MARKERS = ['', ' '].flatMap((blank) => [`"group":${blank}"`, ...base64Forms(`"chain":${blank}[{`)]);

/** Purges the queues and returns the number of deleted messages. */
export async function purge(ports: OperationsPorts, queues: readonly string[]): Promise<number> {
  const { redis, settings, config, logger } = ports;
  const exception = toWireException(new TaskRevokedError('purged'));
  let failure: unknown;
  const failFollowers = async ({ envelope }: Message): Promise<void> => {
    const embed = failure === undefined ? ((await bodyOf(envelope, config))?.embed ?? null) : null;
    if (embed === null) return;
    try {
      const { id, group: groupId, groupIndex } = readHeaders(envelope);
      const followUps = await ports.followUps();
      if (followUps.backend.isEnabled)
        await followCancelled({ id, groupId, groupIndex, ...embed }, exception, followUps);
    } catch (error) {
      // An invalid message affects only itself. Any other error probably means that the result backend is unreachable.
      // Remember it, so that the remaining messages are purged without updating their chords and chains, instead of
      // each waiting for the backend.
      if (!(error instanceof InvalidTaskError)) failure = error;
    }
  };
  const purged = await new Places(redis, settings).purge(queues, {
    containing: CANVAS_MARKERS,
    onPurged: failFollowers,
  });
  if (failure !== undefined)
    logger.warn('Chords and chains of purged tasks could not be marked as failed, and are still waiting', {
      error: failure,
    });
  return purged;
}
