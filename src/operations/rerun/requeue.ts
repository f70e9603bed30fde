/**
 * Requeues a task's dead letter with the steps of a rerun (rerun.ts). Its earlier failure would otherwise outlast a success
 * that stores no result, and a bulk rerun would run the task once more.
 */
import { FailedResults } from '../../backend/failed-results.ts';
import type { Resend } from '../../broker/admin/dead-letters.ts';
import { RerunLock } from '../../features/history/rerun-lock.ts';
import type { RerunReply } from '../../features/history/scripts.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { jobStoreOf, type OperationsPorts } from '../base/ports.ts';
import { bodyOf, followingTasks, type RerunPorts } from './rerun-plan.ts';
import { sendAsPending } from './rerun.ts';

/** Returns null unless the task is a job whose work another job has taken over, so that its own message would repeat it. */
export async function whyObsolete(ports: OperationsPorts, taskId: string): Promise<string | null> {
  try {
    const record = (await (await jobStoreOf(ports))?.readOne(taskId))?.record;
    const next = record?.resumedAs ?? record?.restartedAs;
    if (next == null) return null;
    return `job ${taskId} was ${record?.resumedAs === next && !record.restarts ? 'resumed' : 'restarted'} as job ${next}`;
  } catch (error) {
    // An application without jobs needs no access to their keys.
    if (errorMessage(error).includes('NOPERM')) return null;
    throw error;
  }
}

export async function requeueTask(
  ports: Omit<RerunPorts, 'recorded' | 'sourceQueues'>,
  { letterId, taskId, envelope, text, lists }: Resend,
): Promise<boolean> {
  const lock = new RerunLock(ports.redis, ports.historyKeys, taskId);
  try {
    // The push succeeds only once for each dead letter, so it is safe even if another client has kept the lock.
    await lock.acquire();
    const failure = (await ports.failures.read(taskId))?.failure;
    // A job keeps its error until it starts again.
    const own = failure?.withoutMessage === 'job' ? [] : [taskId];
    const following = followingTasks(ports, await bodyOf(ports, envelope)).map(({ id }) => id);
    const results = await FailedResults.read(await ports.backend(), [...own, ...following]);
    const source = { kind: 'dead-letter', letterId, failedAtMs: failure?.failedAtMs } as const;
    const send = async (): Promise<RerunReply> =>
      // The job may have been resumed meanwhile. Workers would drop its message, and it would stay PENDING.
      (await whyObsolete(ports, taskId)) === null ? lock.send({ source, text, lists }) : 'dropped';
    return (await sendAsPending(results, send)) === 'sent';
  } finally {
    await lock.release();
  }
}
