/**
 * Applications keep the id of a chain's last task, which is no job until it is sent. A refused action on that id names the
 * earlier task that holds it up. The action is not passed on, because the caller may mean only the later task.
 */
import type { Celeriac } from '../app/app.ts';
import { literalPartOf } from '../broker/places/places.ts';
import { JobConflictError, JobNotFoundError } from '../errors.ts';
import type { JobStore } from '../features/jobs/store/access/store.ts';
import { refusalAdvice } from '../operations/state/advice.ts';
import { describeBlocker } from '../operations/state/explain.ts';
import type { Blocker } from '../operations/state/task-location.ts';
import { stoppedJobs } from '../operations/workflow/stopped-tasks.ts';
import { MAX_NODES } from '../operations/workflow/workflow-graph.ts';
import { followersOf } from '../protocol/followers.ts';
import type { Job } from './job.ts';

interface Manager {
  readonly app: Celeriac;
  parts(): Promise<{ readonly store: JobStore }>;
}

/**
 * Throws the error, with the blocker if the id has one.
 * @param verb - the refused action, as in `celeriac jobs <verb>`
 */
export async function refuseUnsent(manager: Manager, id: string, verb: string, error: unknown): Promise<never> {
  // A task that has inherited a failure looks like a failed job without a meta.
  const hasFailed = error instanceof JobConflictError && error.status === 'failed';
  if (!hasFailed && !(error instanceof JobNotFoundError)) throw error;
  // The refusal stands if the search fails.
  const blocker = await findBlocker(manager, id).catch(() => undefined);
  if (blocker === undefined) throw error;
  const explanation = explain(blocker, verb);
  throw hasFailed
    ? new JobConflictError(`${error.message}. ${explanation}`, error.status)
    : new JobNotFoundError(id, { taskId: blocker.taskId, explanation });
}

/** Like `refuseUnsent`, for a read that clients poll. It looks only at paused jobs, and so searches no queue and asks no worker. */
export async function refuseBehindPause(manager: Manager, id: string, error: unknown): Promise<never> {
  const blocker = error instanceof JobNotFoundError ? await findPaused(manager, id).catch(() => undefined) : undefined;
  if (blocker === undefined) throw error;
  throw new JobNotFoundError(id, { taskId: blocker.taskId, explanation: explain(blocker, 'show') });
}

/** Names the task whose failure this one has inherited. Returns undefined for any other job. */
export async function inheritedFailureNotice(manager: Manager, job: Job): Promise<string | undefined> {
  if (job.status !== 'failed' || job.createdAt !== null) return undefined;
  const blocker = await findBlocker(manager, job.jobId).catch(() => undefined);
  return blocker && explain(blocker, 'show');
}

function explain(blocker: Blocker, verb: string): string {
  return `It has not been sent, and is held up by ${describeBlocker(blocker)}. ${refusalAdvice(blocker, verb)}`;
}

async function findPaused(manager: Manager, id: string): Promise<Blocker | undefined> {
  const { store } = await manager.parts();
  for await (const job of stoppedJobs(store, [literalPartOf(id)], ['paused']))
    if (followersOf(job.id, job.groupId, job, MAX_NODES).some((follower) => follower.id === id))
      return { taskId: job.id, taskName: job.task, place: 'paused', state: 'PAUSED', isJob: true };
  return undefined;
}

async function findBlocker(manager: Manager, id: string): Promise<Blocker | undefined> {
  const { store } = await manager.parts();
  return (await store.readOne(id)).meta === null ? (await manager.app.why(id)).blockedBy : undefined;
}
