/**
 * Requeues a task's dead letter in the same way as a rerun (rerun.ts). Its earlier failure would otherwise outlast a success
 * that stores no result, and a bulk rerun would run the task once more. A job becomes pending before its message is sent.
 */
import { FailedResults } from '../../backend/failed-results.ts';
import type { Resend } from '../../broker/admin/dead-letters.ts';
import { RerunLock } from '../../features/history/rerun-lock.ts';
import type { RerunReply } from '../../features/history/scripts.ts';
import { untilApplied } from '../../features/jobs/store/access/actions.ts';
import type { JobStore, StoredJob } from '../../features/jobs/store/access/store.ts';
import { statusOf } from '../../features/jobs/store/format/status.ts';
import { factsOf } from '../../features/jobs/store/lifecycle/facts.ts';
import { SUCCESS } from '../../protocol/states.ts';
import { isOutOfMemory } from '../../redis/base/classify-error.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { bodyOf, followingTasks, reopenChordsOf, type RerunPorts, type Searches } from './rerun-plan.ts';
import { sendAsPending } from './rerun.ts';

/** Returns null unless the task is a job whose work another job has taken over, so that its own message would repeat it. */
export async function whyObsolete(ports: OperationsPorts, taskId: string): Promise<string | null> {
  return successionOf((await findJob(ports, taskId))?.stored);
}

function successionOf({ id, record }: Partial<StoredJob> = {}): string | null {
  const next = record?.resumedAs ?? record?.restartedAs;
  if (next == null) return null;
  return `job ${id} was ${record?.resumedAs === next && !record.restarts ? 'resumed' : 'restarted'} as job ${next}`;
}

async function findJob(ports: OperationsPorts, id: string): Promise<{ store: JobStore; stored: StoredJob } | null> {
  try {
    const store = await jobStoreOf(ports, ports.revoke);
    const stored = await store?.readOne(id);
    return store && stored && (stored.meta ?? stored.record) !== null ? { store, stored } : null;
  } catch (error) {
    // An application without jobs needs no access to their keys.
    if (errorMessage(error).includes('NOPERM')) return null;
    throw error;
  }
}

export async function requeueTask(
  ports: Omit<RerunPorts, 'recorded' | keyof Searches>,
  { letterId, taskId, envelope, text, lists }: Resend,
): Promise<boolean> {
  const lock = new RerunLock(ports.redis, ports.historyKeys, taskId);
  try {
    // The push succeeds only once for each dead letter, so it is safe even if another client has kept the lock.
    await lock.acquire();
    const failure = (await ports.failures.read(taskId))?.failure;
    const store = (await findJob(ports, taskId))?.store;
    // Another client may have sent this dead letter, and the job may have failed again since.
    if (store !== undefined && !(await hasDeadLetter(ports, letterId))) return false;
    const body = await bodyOf(ports, envelope);
    const following = followingTasks(ports, body).map(({ id }) => id);
    const results = await FailedResults.read(await ports.backend(), store ? following : [taskId, ...following]);
    const source = { kind: 'dead-letter', letterId, failedAtMs: failure?.failedAtMs } as const;
    const send = async (): Promise<RerunReply> =>
      store === undefined || (await reopen(store, taskId, letterId)) ? lock.send({ source, text, lists }) : 'dropped';
    const uncount = await reopenChordsOf(ports, envelope, body);
    if ((await sendAsPending(results, send)) !== 'sent') return false;
    await uncount?.();
    // If this write fails, a manager later sees that the dead letter is gone, and clears the field.
    await store?.setRecord(taskId, { deadLetter: '' }).catch(() => undefined);
    return true;
  } catch (error) {
    if (!isOutOfMemory(error)) throw error;
    // On a full Redis the caller only moves the message, but a job must still be pending before that.
    const store = (await findJob(ports, taskId))?.store;
    if (store && !((await hasDeadLetter(ports, letterId)) && (await reopen(store, taskId, letterId)))) return false;
    throw error;
  } finally {
    await lock.release();
  }
}

async function hasDeadLetter({ redis, settings }: OperationsPorts, id: string): Promise<boolean> {
  return ((await redis.command('XRANGE', settings.keys.quarantine, id, id)) as unknown[]).length > 0;
}

/** Makes a failed job pending. Returns false if another job has taken over its work meanwhile. */
function reopen({ actions }: JobStore, id: string, letterId: string): Promise<boolean> {
  return untilApplied(id, async () => {
    const job = await actions.inspect(id);
    if (successionOf(job.stored) !== null) return false;
    const facts = factsOf(job.stored, job.task, null);
    // The success of an earlier call under the id stays, as in Celery.
    if (statusOf(facts, Date.now()) !== 'failed' || facts.state === SUCCESS) return true;
    return (await actions.requeue(job, letterId)) || null;
  });
}
