/**
 * Ends the jobs whose messages a purge has deleted. One that has begun its work fails, so that it can be resumed. Any other
 * is cancelled.
 */
import { withOutageTimeout } from '../../backend/redis/retrying-reads.ts';
import { retryPolicy } from '../../backend/retry-policy.ts';
import type { Message } from '../../broker/places/place.ts';
import { followCancelled } from '../../canvas/follow-ups/cancelled.ts';
import { TaskRevokedError } from '../../errors.ts';
import { Members } from '../../features/jobs/store/access/members.ts';
import type { JobStore, StoredJob } from '../../features/jobs/store/access/store.ts';
import { readStatus } from '../../features/jobs/store/format/status.ts';
import { CANCELLED, finishIdleJob, type IdleJobPorts } from '../../features/jobs/store/lifecycle/ending.ts';
import { failLostJob } from '../../features/jobs/upkeep/lost-jobs.ts';
import { toWireException } from '../../protocol/exceptions.ts';
import { CALL_HEADER } from '../../protocol/origin.ts';
import { REVOKED } from '../../protocol/states.ts';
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
  const store = await jobStoreOf(ports);
  if (store === null) return [...messages];
  const { redis, keys } = store;
  const ids = messages.map(({ taskId }) => taskId ?? '');
  const metas = redis.pipeline(ids.map((id) => ['EXISTS', keys.meta(id), keys.legacyMeta(id)]));
  const counts = await unlessUnreachable(ports, store, metas);
  const others: Message[] = [];
  for (const [at, message] of messages.entries()) {
    const job = Number(counts[at]) > 0 ? await store.readOne(ids[at] as string) : null;
    if (job === null || !(await endJob(ports, store, job, message))) others.push(message);
  }
  return others;
}

/** Returns true if the job's chord and chain need nothing more. */
async function endJob(ports: OperationsPorts, store: JobStore, job: StoredJob, purged: Message): Promise<boolean> {
  const { id, meta, record } = job;
  const status = readStatus(meta?.status);
  // The message was a new call under the id of a finished job.
  if (meta === null || record?.hasEnded === true || meta.completed_at != null || meta.forgotten === true) return false;
  if (status === 'completed' || status === 'failed') return false;
  if (await goesOnWithout(ports, job, purged)) return true;
  const follow: IdleJobPorts['follow'] = async (task, exception, state) =>
    followCancelled(task, exception, await ports.followUps(), state);
  const idle = { store, backend: await ports.backend(), follow, logger: ports.logger };
  const message = await store.messageIfValid(id);
  // A job that resumes another has that job's work before it starts.
  const hasBegun = (record?.startedAt ?? meta.started_at ?? meta.resumed_from) != null;
  if (status === 'cancelled') await finishIdleJob(idle, id, message, CANCELLED);
  else await (hasBegun ? failLostJob(idle, id, message, 'was purged') : finishIdleJob(idle, id, message, PURGED));
  return message !== null;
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
