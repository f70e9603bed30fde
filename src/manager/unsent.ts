/**
 * Applications keep the id of a chain's last task, which is no job until it is sent. A refused action on that id names the
 * earlier task that holds it up. The action is not passed on, because the caller may mean only the later task.
 */
import type { Celeriac } from '../app/app.ts';
import { literalPartOf } from '../broker/places/places.ts';
import { JobConflictError, JobNotFoundError } from '../errors.ts';
import type { JobStore } from '../features/jobs/store/access/store.ts';
import { queuedAdvice, refusalAdvice, type HeldUp } from '../operations/state/advice.ts';
import { describeBlocker } from '../operations/state/explain.ts';
import type { Blocker, Whereabouts } from '../operations/state/task-location.ts';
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
  const found = await locate(manager, id);
  if (!isHeldUp(found)) {
    if (hasFailed || found?.place !== 'queued') throw error;
    throw new JobNotFoundError(id, { explanation: `A task with this id is queued. ${queuedAdvice(id, verb)}` });
  }
  const [{ taskId }, explanation] = [found.blockedBy, explain(found, verb)];
  throw hasFailed
    ? new JobConflictError(`${error.message}. ${explanation}`, error.status, [], taskId)
    : new JobNotFoundError(id, { taskId, explanation });
}

/** Like `refuseUnsent`, for a read that clients poll. It looks only at paused jobs, and so searches no queue and asks no worker. */
export async function refuseBehindPause(manager: Manager, id: string, error: unknown): Promise<never> {
  const blocker = error instanceof JobNotFoundError ? await findPaused(manager, id).catch(() => undefined) : undefined;
  if (blocker === undefined) throw error;
  const explanation = explain({ blockedBy: blocker, waitsFor: null, exception: null }, 'show');
  throw new JobNotFoundError(id, { taskId: blocker.taskId, explanation });
}

/** Names the task whose failure this one has inherited. Returns undefined for any other job. */
export async function inheritedFailureNotice(manager: Manager, job: Job): Promise<string | undefined> {
  if (job.status !== 'failed' || job.createdAt !== null) return undefined;
  const found = await locate(manager, job.jobId);
  return isHeldUp(found) ? explain(found, 'show') : undefined;
}

function explain(task: HeldUp, verb: string): string {
  return `It has not been sent, and is held up by ${describeBlocker(task.blockedBy)}. ${refusalAdvice(task, verb)}`;
}

async function findPaused(manager: Manager, id: string): Promise<Blocker | undefined> {
  const { store } = await manager.parts();
  for await (const job of stoppedJobs(store, [literalPartOf(id)], ['paused']))
    if (followersOf(job.id, job.groupId, job, MAX_NODES).some((follower) => follower.id === id))
      return { taskId: job.id, taskName: job.task, place: 'paused', state: 'PAUSED', isJob: true };
  return undefined;
}

/** Returns undefined for a registered job, and if the search fails, because the caller's answer stands without it. */
async function locate(manager: Manager, id: string): Promise<Whereabouts | undefined> {
  try {
    const { store } = await manager.parts();
    return (await store.readOne(id)).meta === null ? await manager.app.why(id) : undefined;
  } catch {
    return undefined;
  }
}

function isHeldUp(task: Whereabouts | undefined): task is Whereabouts & HeldUp {
  return task?.blockedBy !== undefined;
}
