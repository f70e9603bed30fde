/**
 * Says which actions a job or task allows, so that a client offers only those. Where an action can be refused, its own checks
 * decide.
 */
import { ConfigError, DecodeError, ForbiddenError, InputError, JobConflictError } from '../../errors.ts';
import { OPEN_STATES, type HistoryState } from '../../features/history/record.ts';
import { FINAL_STATUSES } from '../../features/jobs/store/format/status.ts';
import type { OperationsPorts } from '../../operations/base/ports.ts';
import { awaitsLostPart } from '../../operations/rerun/lost-part.ts';
import { isMissingScope } from '../../operations/rerun/rerun-scope.ts';
import type { Whereabouts } from '../../operations/state/task-location.ts';
import { isMovable } from '../../operations/waiting/reschedule.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { withoutCommands } from '../../util/values/command-advice.ts';
import type { Job } from '../job.ts';
import type { JobManager } from '../manager.ts';
import { isActive, checkAction } from '../resumption.ts';
import type { JobDocument, WhereaboutsDocument } from './documents.ts';
import type { Source } from './to-document.ts';
import type { Call } from './operations/operation.ts';

interface Task {
  readonly id: string;
  readonly state: HistoryState | null;
  readonly isJob?: boolean | undefined;
}

type JobAction = NonNullable<Source<typeof JobDocument>['actions']>[number];
type TaskAction = NonNullable<Source<typeof WhereaboutsDocument>['actions']>[number];
type Offer = { readonly actions: TaskAction[]; readonly warnings: string[] };

const REFUSALS = [JobConflictError, InputError, ForbiddenError, DecodeError];
/** The history stays readable if the result backend is unreachable. A rerun is then offered, and checked when it is asked for. */
const MAX_CHECK_MS = 5000;
const LOST_PART_WARNING =
  'Its chord cannot succeed, because the lost message had its body. Revoke this task to end the chord, so that a caller ' +
  'that waits for it gets an error. Then send the whole chord again. Running only this task again does not run the ' +
  'body, and can leave that caller waiting.';

/** Returns undefined if the check passes. A rerun that only lacks its scope passes, because its caller can give that. */
function refusalOf(check: Promise<unknown>): Promise<string | undefined> {
  return check.then(
    () => undefined,
    (error: unknown) => {
      if (!REFUSALS.some((kind) => error instanceof kind)) throw error;
      if (error instanceof InputError && isMissingScope(error)) return undefined;
      return withoutCommands((error as Error).message).replace(/^./u, (first) => first.toUpperCase());
    },
  );
}

/**
 * Restarting a job, or resuming a failed one, runs its task anew, so `celeriac_manager_tasks` must still allow the task.
 * Resuming a paused job only continues a run that was already allowed.
 */
export function checkTaskOf({ maySend }: Call, { status, taskName }: Job, verb: 'resume' | 'restart'): void {
  if (taskName !== null && (verb === 'restart' || status === 'failed')) maySend(taskName);
}

/** Leaves out what would change nothing, or only the job that continues this one. */
export async function withJobActions(caller: Call, job: Job): Promise<Source<typeof JobDocument>> {
  const { status, isPauseRequested, isPauseFinal } = job;
  const ports = await caller.manager.parts();
  const check = (verb: 'resume' | 'restart') =>
    refusalOf(checkAction(ports, verb, job).then(() => checkTaskOf(caller, job, verb)));
  const hasStopped = !isActive(job) && !isPauseRequested;
  const [resume, restart] = hasStopped ? await Promise.all([check('resume'), check('restart')]) : [];
  const allowed = {
    pause: isActive(job),
    withdraw: isPauseRequested && isPauseFinal !== true,
    resume: hasStopped && resume === undefined,
    restart: hasStopped && restart === undefined,
    cancel: !FINAL_STATUSES.has(status) && status !== 'resumed',
  };
  const actions = (Object.keys(allowed) as JobAction[]).filter((action) => allowed[action]);
  return { ...job, actions, refusals: { resume, restart } };
}

/** Returns the actions that follow from the state of each task. A job that has stopped has only the actions of jobs. */
export function offersOf({ app, maySend }: Call, tasks: readonly Task[]): Promise<Offer[]> {
  const checkRerun = app.history.rerunChecker(maySend);
  return Promise.all(
    tasks.map(async ({ id, state, isJob }): Promise<Offer> => {
      if (isJob === true || state === null || state === 'PAUSED') return { actions: [], warnings: [] };
      if (state !== 'FAILURE' && state !== 'LOST')
        return { actions: OPEN_STATES.has(state) ? ['revoke'] : [], warnings: [] };
      let refusal = undefined as string | undefined;
      await withTimeout(
        MAX_CHECK_MS,
        refusalOf(checkRerun(id, state === 'LOST')).then((reason) => (refusal = reason)),
      );
      const actions: TaskAction[] = refusal === undefined ? ['rerun', 'send'] : ['send'];
      return { actions: state === 'LOST' ? [...actions, 'revoke'] : actions, warnings: refusal ? [refusal] : [] };
    }),
  );
}

/** Adds the actions of a task that has been located, and those of the task that holds it up. */
export async function withTaskActions(
  caller: Call,
  ports: OperationsPorts,
  why: Whereabouts,
): Promise<Source<typeof WhereaboutsDocument>> {
  const { taskId: id, taskState: state, blockedBy } = why;
  if (blockedBy !== undefined) {
    const [offer] = await offersOf(caller, [{ ...blockedBy, id: blockedBy.taskId }]);
    // If no action on that task continues the workflow, the advice is the only way on.
    const [advice = '', command] = why.advice?.split(': celeriac ') ?? [];
    const isDeadEnd = advice !== '' && (command === undefined || blockedBy.restartedAs !== undefined);
    const warnings = isDeadEnd ? [advice] : (offer?.warnings ?? []);
    return { ...why, actions: [], warnings, blockedBy: { ...blockedBy, actions: offer?.actions } };
  }
  const isJob = await isJobOf(caller.manager, id);
  const found = { ...why, ...(isJob && { isJob }) };
  if (why.willBeDiscarded !== null) return { ...found, actions: [] };
  const [{ actions, warnings }] = (await offersOf(caller, [{ id, state, isJob }])) as [Offer];
  if (state === 'LOST' && !isJob && (await awaitsLostPart(ports, id)))
    return {
      ...why,
      actions: [...new Set(['revoke', ...actions] as const)],
      warnings: [LOST_PART_WARNING, ...warnings],
    };
  return { ...found, actions: [...(await remediesOf(ports, why)), ...actions], warnings };
}

/** Any task with a stored state can be read as a job, but only a job has a time of creation. */
async function isJobOf(manager: JobManager, id: string): Promise<boolean> {
  try {
    return (await manager.findJob(id))?.createdAt != null;
  } catch (error) {
    // Jobs need a result backend in Redis.
    if (error instanceof ConfigError) return false;
    throw error;
  }
}

/** Returns the actions that end the task's wait. */
async function remediesOf(ports: OperationsPorts, why: Whereabouts): Promise<TaskAction[]> {
  const { taskId, waitsFor, worker, queue } = why;
  if (waitsFor?.kind === 'recovery' && worker?.isAlive === false) return ['requeue'];
  if (waitsFor?.kind === 'queue-resume') return ['resume-queue'];
  return waitsFor?.kind === 'time' && queue !== null && (await isMovable(ports, taskId, queue)) ? ['reschedule'] : [];
}
