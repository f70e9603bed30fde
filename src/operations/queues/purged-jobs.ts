/**
 * Ends the jobs whose messages a purge has deleted. One that has begun its work fails, so that it can be resumed. Any other
 * is cancelled.
 */
import { withOutageTimeout } from '../../backend/redis/retrying-reads.ts';
import { retryPolicy } from '../../backend/retry-policy.ts';
import type { Message } from '../../broker/places/place.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import { untilApplied, type InspectedJob } from '../../features/jobs/store/access/actions.ts';
import { JobStore, nowIso, parseTimestamp, type StoredJob } from '../../features/jobs/store/access/store.ts';
import { FIELD } from '../../features/jobs/store/format/record.ts';
import { readStatus } from '../../features/jobs/store/format/status.ts';
import {
  failure,
  finish,
  finishIdleCancel,
  messageLoss,
  PURGED,
  type FinishPorts,
} from '../../features/jobs/store/lifecycle/finish.ts';
import { keepLastProgress } from '../../features/jobs/store/lifecycle/last-progress.ts';
import { continuedJobs, ownerOf } from '../../features/jobs/store/resumes/resume-links.ts';
import { Reconciler } from '../../features/jobs/upkeep/reconcile.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { withSharedTrips } from '../../redis/connection/shared-trips.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { definesJobs, registerIfJob } from './unregistered-jobs.ts';

/** Notifies the chord and chain in a message. */
type Notify = (message: Message) => Promise<void>;

interface Purge {
  readonly ports: OperationsPorts;
  readonly finishing: FinishPorts;
  readonly reconciler: Reconciler;
  readonly sinceMs: number;
  readonly notify: Notify;
}

/** Returns true if any job may wait for its first start. Its message need not show that it is a job. */
export async function hasUnstartedJobs(ports: OperationsPorts): Promise<boolean> {
  const store = await jobStoreOf(ports);
  if (store === null) return false;
  if (definesJobs(ports)) return true;
  const sets = ['pending', 'scheduled', 'paused'].map((status) => store.keys.index('status', status));
  return (await unlessUnreachable(ports, store, store.redis.command('EXISTS', ...sets))) !== 0;
}

/** Returns the other messages, whose chords and chains have not been notified. @param sinceMs - when the purge began */
export async function endPurgedJobs(
  ports: OperationsPorts,
  messages: readonly Message[],
  sinceMs: number,
  notify: Notify,
): Promise<Message[]> {
  const opened = await jobStoreOf(ports);
  if (opened === null) return [...messages];
  const { redis, keys } = opened;
  const backend = await ports.backend();
  const writer = backend.metas.writer();
  const chunked = { ...writer, redis: withSharedTrips(writer.redis) };
  const store = new JobStore(withSharedTrips(redis), keys, {
    metas: { ...backend.metas, writer: () => chunked },
    revoke: ports.revoke,
  });
  const ids = messages.map(({ taskId }) => taskId ?? '');
  const existing = redis.pipeline(ids.map((id) => ['EXISTS', keys.meta(id), keys.legacyMeta(id)]));
  const counts = await unlessUnreachable(ports, opened, existing);
  const finishing: FinishPorts = {
    store,
    backend,
    logger: ports.logger,
    pythonLocks: ports.pythonLocks(),
    follow: async (task, exception, state) => followCancelled(task, exception, await ports.followUps(), state),
  };
  const reconciler = new Reconciler({ ...finishing, broker: ports.redis, config: ports.config });
  const purge = { ports, finishing, reconciler, sinceMs, notify };
  const known = new Set(ids.filter((_, at) => Number(counts[at]) > 0));
  const ended = new Set<Message>();
  const endAll = async ([id, ofId]: [string, Message[]]): Promise<void> => {
    for (const message of ofId) {
      const attempt = async (): Promise<boolean | null> => endJob(purge, await store.actions.inspect(id), message);
      const isJob = known.has(id) || (await registerIfJob(ports, store, message));
      if (isJob && (await untilApplied(id, attempt))) ended.add(message);
    }
  };
  // The jobs end side by side, so that they share their round trips. Only the messages of one id take turns.
  const [first, ...others] = Map.groupBy(messages, ({ taskId }) => taskId ?? '');
  // One goes ahead, because Redis may lack the scripts, and each of the others would then be refused and sent again.
  if (first !== undefined) await endAll(first);
  const endings = others.map(endAll);
  // After an error the caller may try again, which must not meet the rest of this attempt.
  await Promise.allSettled(endings);
  await Promise.all(endings);
  return messages.filter((message) => !ended.has(message));
}

/** Returns true if the job's chord and chain need nothing more, or null if the job has changed, as by a resume. */
async function endJob(purge: Purge, job: InspectedJob, purged: Message): Promise<boolean | null> {
  const { ports, finishing, reconciler, sinceMs, notify } = purge;
  const { store } = finishing;
  const { id, meta, record } = job.stored;
  const status = readStatus(meta?.status);
  // A process that finishes a purge meets the jobs that the dead one has ended. They may have been resumed since, so their
  // chains must not fail again.
  if ((parseTimestamp(record?.endedAt) ?? -Infinity) >= sinceMs) return true;
  // The message was a new call under the id of a finished job.
  if (meta === null || record?.hasEnded === true || meta.completed_at != null || meta.forgotten === true) return false;
  // An earlier attempt may have got halfway, before its process died or Redis was full.
  if (status === 'failed') return (await reconciler.reconcile(id)) === 'finish failure';
  if (status === 'cancelled' && record?.shelvedAt != null) await reconciler.reconcile(id);
  if (status === 'completed') return false;
  if (await goesOnWithout(purge, job.stored, purged)) return true;
  const message = await store.messageIfValid(id);
  // If the job has no stored message, only the purged one has its chord and chain. Nothing could notify or continue
  // them later, so they are notified now.
  if (message === null) await notify(purged);
  const formerIds = await continuedJobs(store, id, message?.headers ?? {}, ownerOf(job.stored));
  // A successor counts as begun even before its start, because it has the progress of the job that it resumes.
  const hasBegun = (record?.startedAt ?? meta.started_at ?? meta.resumed_from) != null;
  const pythonLock = await pythonLockOf(ports, store, [...formerIds, id], purged, hasBegun);
  if (!hasBegun || status === 'cancelled') {
    // Mark the job as shelved, which says that it has no message. If this process dies now, a manager or the upkeep
    // then ends it.
    const fields = { shelvedAt: nowIso(), ...(pythonLock !== null && { pythonLock }) };
    if (!(await store.actions.cancel(job, PURGED.result, fields))) return null;
    await finishIdleCancel(finishing, id);
    return true;
  }
  const loss = messageLoss(id, 'was purged');
  await keepLastProgress(finishing, id, formerIds);
  if (!(await store.actions.fail(job, failure(loss).result))) return null;
  ports.logger.error(loss.message);
  if (pythonLock !== null) await ports.pythonLocks().release(pythonLock);
  await finish(finishing, id, failure(loss), { message, formerIds });
  return true;
}

/**
 * Returns a job's `pythonLock`. A pause has stored it, so that a process without the task knows it too.
 *
 * @param ids - the ids of the job and of those that it continues
 */
async function pythonLockOf(
  { config, pythonLocks }: OperationsPorts,
  { redis, keys }: JobStore,
  ids: readonly string[],
  { envelope }: Message,
  hasBegun: boolean,
): Promise<string | null> {
  const stored = await redis.pipeline(ids.map((id) => ['HGET', keys.record(id), FIELD.pythonLock]));
  const kept = stored.findLast((lock) => typeof lock === 'string');
  if (kept !== undefined) return kept;
  const body = await bodyOf(envelope, config);
  if (body === null) return null;
  const headers = readHeaders(envelope);
  const { id, task } = headers;
  return pythonLocks().describeIdle({ id, task, envelope, headers, body, hasPredecessors: ids.length > 1 }, hasBegun);
}

/** Returns true if the purged message was only a copy: the job is stored for a resume, was resumed, waits or runs. */
async function goesOnWithout(
  { reconciler }: Purge,
  { record, meta }: StoredJob,
  { envelope }: Message,
): Promise<boolean> {
  // Older Python managers pause a job by revoking its message.
  if (meta?.paused === true) return true;
  if (record === null) return false;
  if (record.shelvedAt !== null || record.resumedAs !== null) return true;
  if (record.instance === null) return record.waiting !== null && !(CALL_HEADER in envelope.headers);
  return (await reconciler.members.liveInstances([record.instance]))?.size !== 0;
}

function unlessUnreachable<Reply>(
  { config }: OperationsPorts,
  { redis }: JobStore,
  reply: Promise<Reply>,
): Promise<Reply> {
  return withOutageTimeout(redis, retryPolicy(config).maxOutageMs, reply);
}
