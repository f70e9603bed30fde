/**
 * Requeues a task's dead letter with the steps of a rerun (rerun.ts). Its earlier failure would otherwise outlast a success
 * that stores no result, and a bulk rerun would run the task once more.
 */
import { FailedResults } from '../../backend/failed-results.ts';
import type { Resend } from '../../broker/admin/dead-letters.ts';
import { RerunLock } from '../../features/history/rerun-lock.ts';
import { bodyOf, followingTasks, type RerunPorts } from './rerun-plan.ts';
import { sendAsPending } from './rerun.ts';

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
    return (await sendAsPending(results, () => lock.send({ source, text, lists }))) === 'sent';
  } finally {
    await lock.release();
  }
}
