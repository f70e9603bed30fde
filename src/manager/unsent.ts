/**
 * Applications keep the id of a chain's last task, which is no job until it is sent. A refused action on that id names the
 * earlier task that holds it up. The action is not passed on, because the caller may mean only the later task.
 */
import type { Celeriac } from '../app/app.ts';
import { JobConflictError, JobNotFoundError } from '../errors.ts';
import type { JobStore } from '../features/jobs/store/access/store.ts';
import { describeBlocker } from '../operations/state/explain.ts';
import type { Blocker } from '../operations/state/task-location.ts';
import { withCommand } from '../util/values/command-advice.ts';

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
  const explanation = `It has not been sent, and is held up by ${describeBlocker(blocker)}. ${adviceFor(blocker, verb)}`;
  throw hasFailed
    ? new JobConflictError(`${error.message}. ${explanation}`, error.status)
    : new JobNotFoundError(id, { taskId: blocker.taskId, explanation });
}

async function findBlocker(manager: Manager, id: string): Promise<Blocker | undefined> {
  const { store } = await manager.parts();
  return (await store.readOne(id)).meta === null ? (await manager.app.why(id)).blockedBy : undefined;
}

function adviceFor({ taskId, place, state, isJob }: Blocker, verb: string): string {
  const isPaused = place === 'paused';
  if (isJob && (state === 'FAILURE' || (isPaused && verb === 'pause')))
    return withCommand('To go on, resume that job', `celeriac jobs resume ${taskId}`);
  return isJob && place !== 'ended' && (isPaused || !['resume', 'restart'].includes(verb))
    ? withCommand('Use the id of that job', `celeriac jobs ${verb} ${taskId}`)
    : withCommand('Look at that task', `celeriac why ${taskId}`);
}
