/**
 * Purges queues. As in Celery, a purged task stays PENDING. Counterpart: Control.purge of celery/app/control.py, 5.6.3.
 *
 * Differs from Celery: a chord or chain that depends on a purged task fails, as it does after a revoke. In Celery it
 * waits forever. So does a step that awaits it, and a job ends (purged-jobs.ts). The history also remembers which tasks
 * were purged.
 */
import type { Message } from '../../broker/places/place.ts';
import { base64Forms, Places, type PurgeWatch } from '../../broker/places/places.ts';
import type { DetachedList } from '../../broker/places/scripts.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { InvalidTaskError } from '../../errors.ts';
import { Flags } from '../../features/history/flags.ts';
import { HistoryKeys } from '../../features/history/keys.ts';
import { MAX_PURGED_IDS, recordPurged } from '../../features/history/purged-tasks.ts';
import { PURGED } from '../../features/jobs/store/lifecycle/ending.ts';
import { CHILD_MARK, isChildId } from '../../protocol/child-ids.ts';
import { followersOf } from '../../protocol/followers.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { MAX_NODES } from '../workflow/workflow-graph.ts';
import { endPurgedJobs, hasUnstartedJobs } from './purged-jobs.ts';
import { METADATA_MARKERS } from './unregistered-jobs.ts';

/**
 * Substrings that identify a message that belongs to a group or has a chain in its body. Each is listed with and
 * without a space after the colon, because Python's JSON has one and JavaScript's does not.
 */
const CANVAS_MARKERS = ['', ' '].flatMap((blank) => [`"group":${blank}"`, ...base64Forms(`"chain":${blank}[{`)]);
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
  const { redis, settings, config, logger } = ports;
  const { state, exception } = PURGED;
  let failure: unknown;
  const failFollowers = async ({ raw, envelope }: Message): Promise<void> => {
    if (!CANVAS_MARKERS.some((marker) => raw.includes(marker))) return;
    const embed = (await bodyOf(envelope, config))?.embed ?? null;
    if (embed === null) return;
    const { id, group: groupId, groupIndex } = readHeaders(envelope);
    const followUps = await ports.followUps();
    if (!followUps.backend.isEnabled) return;
    await followCancelled({ id, groupId, groupIndex, headers: envelope.headers, ...embed }, exception, followUps);
    // Only the deleted message linked the rest of the chain to this task. The flags keep that link, so that `why` can
    // name the cause.
    const rest = followersOf(id, groupId, { chain: embed.chain }, MAX_NODES);
    const flags = new Flags(redis, new HistoryKeys(settings.keys));
    await Promise.allSettled(rest.map((follower) => flags.set('after-purged', follower.id, id)));
  };
  const notify = async (message: Message): Promise<void> => {
    const { taskId } = message;
    await failFollowers(message);
    const backend = taskId !== null && isChildId(taskId) ? await ports.backend() : null;
    if (taskId !== null && backend?.isEnabled === true)
      await backend.store({ taskId, state, result: exception, traceback: null, children: [] });
  };
  // An invalid message affects only itself. Any other error probably means that the result backend is unreachable. The
  // remaining messages are then only deleted, instead of each waiting for the backend.
  const noteFailure = (error: unknown): undefined => {
    if (!(error instanceof InvalidTaskError)) failure = error;
  };
  const notifyJob = (message: Message): Promise<void> => failFollowers(message).catch(noteFailure);
  const ids: string[] = [];
  const result = await run(new Places(redis, settings), {
    containing: [...CANVAS_MARKERS, CHILD_MARK, ...JOB_MARKERS],
    firstBytes: MAX_READ_BYTES,
    needsAll: async () => failure === undefined && (await hasUnstartedJobs(ports).catch(noteFailure)) === true,
    async onPurged(messages, sinceMs) {
      for (const { taskId } of messages) if (taskId !== null && ids.length < MAX_PURGED_IDS) ids.push(taskId);
      const others =
        failure === undefined ? await endPurgedJobs(ports, messages, sinceMs, notifyJob).catch(noteFailure) : [];
      for (const message of others ?? []) if (failure === undefined) await notify(message).catch(noteFailure);
      signal?.throwIfAborted();
    },
  });
  // Redis may still be full, which must not make a finished purge fail.
  await recordPurged(redis, new HistoryKeys(settings.keys), ids).catch((error: unknown) =>
    logger.warn('The purged tasks could not be noted in the history, and will be shown as UNKNOWN', { error }),
  );
  if (failure !== undefined)
    logger.warn('The jobs, chords and chains of purged tasks could not be ended, and may still be waiting', {
      error: failure,
    });
  return result;
}
