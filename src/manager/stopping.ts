/**
 * Implements `pauseJob` and `cancelJob`. Each is decided by one write (features/jobs/store/access/actions.ts) to the job that
 * carries on the work. Messages to workers and the ends of other tasks follow it.
 */
import { untilApplied } from '../features/jobs/store/access/actions.ts';
import { suspendedMessagesOf } from '../features/jobs/store/access/open-store.ts';
import { wakeJob } from '../features/jobs/store/format/job-waiting.ts';
import { isCancelled } from '../features/jobs/store/format/meta.ts';
import { FIELD } from '../features/jobs/store/format/record.ts';
import { FINAL_STATUSES, PAUSED } from '../features/jobs/store/format/status.ts';
import { lastSuccessor } from '../features/jobs/store/resumes/current-job.ts';
import { pause } from '../util/async/sleep.ts';
import type { Job } from './job.ts';
import { indexJobs } from './python-resumes.ts';
import type { Inspection } from './reader.ts';
import { conflict } from './resumption.ts';
import type { ManagerPorts } from './ports.ts';

type Existing = Inspection & { readonly job: Job };

/** Maximum wait for the outcome of a run that has ended. */
const ENDING_MS = 5000;
const POLL_INTERVAL_MS = 10;

export async function pauseJob({ app, store, reader, getJob }: ManagerPorts, givenId: string): Promise<Job> {
  const id = await untilApplied(givenId, async () => {
    const given = await reader.inspectExisting(givenId);
    const isResumed = given.job.resumedAs !== null;
    const current = isResumed ? await reader.inspect((await lastSuccessor(store, given.stored)).last.id) : given;
    const { job } = current;
    if (job?.status === 'resumed') return null;
    if (job === null || FINAL_STATUSES.has(job.status)) throw conflict(given.job, 'paused');
    const isSet = await store.actions.requestPause(current, job.taskName ?? '', current.statusWithFlag(true));
    return isSet ? job.jobId : null;
  });
  // A worker completes the pause of a suspended job only when it receives the message, so the job is woken.
  await wakeJob(suspendedMessagesOf(app), (await store.readOne(id)).record?.waiting);
  return getJob(id);
}

export function cancelJob(ports: ManagerPorts, id: string): Promise<Job> {
  const { store, getJob } = ports;
  return untilApplied(id, async () => {
    const found = await inspectSettled(ports, id);
    const { job } = found;
    if (isEnding(found)) return getJob(id);
    if (job.status === 'completed' || (job.status === 'failed' && job.resumedAs === null)) return getJob(id);
    if (job.status === 'cancelled' && isCancelComplete(found)) {
      await store.cancelIfExpired(id);
      return getJob(id);
    }
    if (job.resumedAs !== null) return cancelSuccessor(ports, found, job.resumedAs);
    return (await store.actions.cancel(found)) ? completeCancel(ports, found) : null;
  });
}

/**
 * Waits while a run has ended but has not stored its outcome. A cancel is then too late, unless the worker dies and
 * the job runs again. If the outcome is overdue, neither is known, so the job is returned as running.
 */
async function inspectSettled({ reader }: ManagerPorts, id: string): Promise<Existing> {
  for (const startMs = performance.now(); ;) {
    const found = await reader.inspectExisting(id);
    if (!isEnding(found) || performance.now() - startMs > ENDING_MS) return found;
    await pause(POLL_INTERVAL_MS);
  }
}

async function cancelSuccessor(ports: ManagerPorts, { job, stored }: Existing, nextId: string): Promise<Job> {
  const { store, reader, reconciler, getJob } = ports;
  const { jobId: id, status } = job;
  if ((await reader.inspect(nextId)).job === null) {
    // The successor does not exist. It may be named and about to be created, and is then cancelled so that it cannot
    // start. If the old job has failed and the successor has no progress, it has expired instead.
    const isComing = status !== 'failed' || (await store.hasProgress(nextId));
    if (isComing) await store.cancel(nextId).then(() => store.revokeChildren(nextId));
    if (status !== 'failed') await reconciler.finishIdleCancel(id);
    return getJob(id);
  }
  const next = await cancelJob(ports, nextId);
  if (next.status !== 'cancelled') return next;
  if (status === 'failed') {
    await store.forgetProgress(id);
    // The successor may have been paused and resumed in turn.
    const { last } = await lastSuccessor(store, stored);
    return (await reader.inspect(last.id)).job ?? next;
  }
  // The old id would end with its successor, but only once a worker has received that message. So it is cancelled now.
  if (!isCancelled(stored.meta)) await store.cancel(id);
  return getJob(id);
}

/** Completes a cancel that has just been written. If this process dies first, unfinished.ts does that. */
async function completeCancel(ports: ManagerPorts, found: Existing): Promise<Job> {
  const { store, reconciler, getJob } = ports;
  const { job } = found;
  const { jobId: id } = job;
  // If a manager has died in a resume, the successor was never sent. No worker would notify the chain and chord that
  // it has inherited, so it is ended here.
  const isUnsent = !job.isSent && job.originalJobId !== null && job.startedAt === null;
  await (isUnsent || hasNoMessage(found) ? reconciler.finishIdleCancel(id) : store.terminate(id));
  const cancelled = await getJob(id);
  await indexJobs(ports, [cancelled]);
  return cancelled;
}

function isEnding({ job, fields }: Existing): boolean {
  return job.worker !== null && fields.has(FIELD.endMark);
}

function hasNoMessage({ job, stored }: Existing): boolean {
  return stored.record?.shelvedAt != null || job.state === PAUSED || job.isLostStopping;
}

/** Returns false for a job that is only revoked, whose run has yet to stop, or whose cancel was interrupted. */
function isCancelComplete(found: Existing): boolean {
  const { record, meta } = found.stored;
  const hasEnded = record?.hasEnded === true || meta?.completed_at != null;
  return hasEnded && (record?.resumedAs != null || !hasNoMessage(found));
}
