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
import { Members } from '../../features/jobs/store/access/members.ts';
import { nowIso, parseTimestamp, type JobStore, type StoredJob } from '../../features/jobs/store/access/store.ts';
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
import { CALL_HEADER } from '../../protocol/origin.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { definesJobs, registerIfJob } from './unregistered-jobs.ts';

/** Notifies the chord and chain in a message. */
type Notify = (message: Message) => Promise<void>;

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
  const store = await jobStoreOf(ports, ports.revoke);
  if (store === null) return [...messages];
  const { redis, keys } = store;
  const ids = messages.map(({ taskId }) => taskId ?? '');
  const metas = redis.pipeline(ids.map((id) => ['EXISTS', keys.meta(id), keys.legacyMeta(id)]));
  const counts = await unlessUnreachable(ports, store, metas);
  const others: Message[] = [];
  for (const [at, message] of messages.entries()) {
    const id = ids[at] as string;
    const attempt = async (): Promise<boolean | null> =>
      endJob(ports, store, await store.actions.inspect(id), message, sinceMs, notify);
    const isJob = Number(counts[at]) > 0 || (await registerIfJob(ports, store, message));
    if (!isJob || !(await untilApplied(id, attempt))) others.push(message);
  }
  return others;
}

/** Returns true if the job's chord and chain need nothing more, or null if the job has changed, as by a resume. */
async function endJob(
  ports: OperationsPorts,
  store: JobStore,
  job: InspectedJob,
  purged: Message,
  sinceMs: number,
  notify: Notify,
): Promise<boolean | null> {
  const { id, meta, record } = job.stored;
  const status = readStatus(meta?.status);
  // A process that finishes a purge meets the jobs that the dead one has ended. They may have been resumed since, so their
  // chains must not fail again.
  if ((parseTimestamp(record?.endedAt) ?? -Infinity) >= sinceMs) return true;
  // The message was a new call under the id of a finished job.
  if (meta === null || record?.hasEnded === true || meta.completed_at != null || meta.forgotten === true) return false;
  if (status === 'completed' || status === 'failed') return false;
  if (await goesOnWithout(ports, job.stored, purged)) return true;
  const finishing: FinishPorts = {
    store,
    backend: await ports.backend(),
    logger: ports.logger,
    pythonLocks: ports.pythonLocks(),
    follow: async (task, exception, state) => followCancelled(task, exception, await ports.followUps(), state),
  };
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
  ports: OperationsPorts,
  { record, meta }: StoredJob,
  { envelope }: Message,
): Promise<boolean> {
  // Older Python managers pause a job by revoking its message.
  if (meta?.paused === true) return true;
  if (record === null) return false;
  if (record.shelvedAt !== null || record.resumedAs !== null) return true;
  if (record.instance === null) return record.waiting !== null && !(CALL_HEADER in envelope.headers);
  const members = new Members(ports.redis, ports.settings.keys, ports.config.celeriacLeaseSeconds);
  return (await members.liveInstances([record.instance]))?.size !== 0;
}

function unlessUnreachable<Reply>(
  { config }: OperationsPorts,
  { redis }: JobStore,
  reply: Promise<Reply>,
): Promise<Reply> {
  return withOutageTimeout(redis, retryPolicy(config).maxOutageMs, reply);
}
