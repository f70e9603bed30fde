/**
 * Ends the jobs whose messages a purge has deleted. One that has begun its work fails, so that it can be resumed. Any other
 * is cancelled.
 */
import { withOutageTimeout } from '../../backend/redis/retrying-reads.ts';
import { retryPolicy } from '../../backend/retry-policy.ts';
import type { Message } from '../../broker/places/place.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import { TaskRevokedError } from '../../errors.ts';
import { untilApplied, type InspectedJob } from '../../features/jobs/store/access/actions.ts';
import { Members } from '../../features/jobs/store/access/members.ts';
import type { JobStore, StoredJob } from '../../features/jobs/store/access/store.ts';
import { FIELD } from '../../features/jobs/store/format/record.ts';
import { readStatus } from '../../features/jobs/store/format/status.ts';
import { CANCELLED, finishIdleJob, type IdleJobPorts } from '../../features/jobs/store/lifecycle/ending.ts';
import { keepLastProgress } from '../../features/jobs/store/lifecycle/last-progress.ts';
import { continuedJobs, ownerOf } from '../../features/jobs/store/resumes/resume-links.ts';
import { messageLoss } from '../../features/jobs/upkeep/lost-jobs.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import { REVOKED } from '../../protocol/states.ts';
import { readHeaders } from '../../protocol/task-message.ts';
import { annotated } from '../../tasks/annotations.ts';
import { pythonTasks } from '../../tasks/python-tasks.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';

export const PURGED = { state: REVOKED, exception: toWireException(new TaskRevokedError('purged')) } as const;

/** Returns true if any job may wait for its first start. Its message need not show that it is a job. */
export async function hasUnstartedJobs(ports: OperationsPorts): Promise<boolean> {
  const store = await jobStoreOf(ports);
  if (store === null) return false;
  const sets = ['pending', 'scheduled', 'paused'].map((status) => store.keys.index('status', status));
  return (await unlessUnreachable(ports, store, store.redis.command('EXISTS', ...sets))) !== 0;
}

/** Returns the other messages, whose chords and chains have not been notified. */
export async function endPurgedJobs(ports: OperationsPorts, messages: readonly Message[]): Promise<Message[]> {
  const store = await jobStoreOf(ports, ports.revoke);
  if (store === null) return [...messages];
  const { redis, keys } = store;
  const ids = messages.map(({ taskId }) => taskId ?? '');
  const metas = redis.pipeline(ids.map((id) => ['EXISTS', keys.meta(id), keys.legacyMeta(id)]));
  const counts = await unlessUnreachable(ports, store, metas);
  const others: Message[] = [];
  for (const [at, message] of messages.entries()) {
    const id = ids[at] as string;
    const attempt = async (): Promise<boolean | null> => endJob(ports, store, await store.actions.inspect(id), message);
    if (Number(counts[at]) === 0 || !(await untilApplied(id, attempt))) others.push(message);
  }
  return others;
}

/** Returns true if the job's chord and chain need nothing more, or null if the job has changed, as by a resume. */
async function endJob(
  ports: OperationsPorts,
  store: JobStore,
  job: InspectedJob,
  purged: Message,
): Promise<boolean | null> {
  const { id, meta, record } = job.stored;
  const status = readStatus(meta?.status);
  // The message was a new call under the id of a finished job.
  if (meta === null || record?.hasEnded === true || meta.completed_at != null || meta.forgotten === true) return false;
  if (status === 'completed' || status === 'failed') return false;
  if (await goesOnWithout(ports, job.stored, purged)) return true;
  const follow: IdleJobPorts['follow'] = async (task, exception, state) =>
    followCancelled(task, exception, await ports.followUps(), state);
  const idle = { store, backend: await ports.backend(), follow };
  const message = await store.messageIfValid(id);
  const formerIds = await continuedJobs(store, id, message?.headers ?? {}, ownerOf(job.stored));
  // A job that resumes another has that job's work before it starts.
  const hasBegun = (record?.startedAt ?? meta.started_at ?? meta.resumed_from) != null;
  const loss = hasBegun && status !== 'cancelled' ? messageLoss(id, 'was purged') : null;
  const outcome = loss ?? (status === 'cancelled' ? CANCELLED : PURGED);
  if (loss !== null) await keepLastProgress(idle, id, formerIds);
  if (!(await store.actions[loss === null ? 'cancel' : 'fail'](job, outcome.exception))) return null;
  if (loss !== null) ports.logger.error(loss.text);
  await releasePythonLock(ports, store, [...formerIds, id], purged, hasBegun);
  await finishIdleJob(idle, id, message, outcome);
  return message !== null;
}

/**
 * Releases a job's `pythonLock`. A pause has stored the lock, so that a process without the task can do that too.
 *
 * @param ids - the ids of the job and of those that it continues
 */
async function releasePythonLock(
  { config, tasks, pythonLocks }: OperationsPorts,
  { redis, keys }: JobStore,
  ids: readonly string[],
  { envelope }: Message,
  hasBegun: boolean,
): Promise<void> {
  const stored = await redis.pipeline(ids.map((id) => ['HGET', keys.record(id), FIELD.pythonLock]));
  const kept = stored.findLast((lock) => typeof lock === 'string');
  if (kept !== undefined) return pythonLocks().release(kept);
  const body = await bodyOf(envelope, config);
  if (body === null) return;
  const headers = readHeaders(envelope);
  const { id, task } = headers;
  const registered = tasks.find(task);
  const definition = registered && annotated(registered, config.taskAnnotations);
  const lock =
    definition?.options.pythonLock ?? pythonTasks(config.celeriacPythonTasks, tasks.optionTable).get(task)?.lock;
  // With `unlockBeforeRun`, a later call may have acquired the lock since the job's start.
  if (lock === undefined || (hasBegun && lock.unlockBeforeRun === true)) return;
  const parameters = definition?.parameters ?? [];
  const message = { id, task, parameters, envelope, headers, body, hasPredecessors: ids.length > 1 };
  const held = await pythonLocks().describe(lock, message);
  if (held !== null) await pythonLocks().release(held);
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
