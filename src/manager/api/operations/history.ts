/** The `/history` routes, which query the recorded tasks of all workers and let admins rerun or revoke them. */
import { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import { ForbiddenError, InputError } from '../../../errors.ts';
import { parseStates } from '../../../features/history/query.ts';
import { HISTORY_STATES, OPEN_STATES } from '../../../features/history/record.ts';
import { describeRunning } from '../../../operations/waiting/waiting-actions.ts';
import { withTimeout } from '../../../util/async/with-timeout.ts';
import { withoutCommands } from '../../../util/values/command-advice.ts';
import { offersOf } from '../allowed-actions.ts';
import { coverageOfTasks } from '../coverage.ts';
import * as documents from '../documents.ts';
import { rejectReservedFields } from '../reserved.ts';
import { taskSource } from '../task-document.ts';
import { Filter, filterOf, text } from './history-filter.ts';
import { NoInput, operation, pluralize } from './operation.ts';
import { ActionsQuery, GivenScope } from '../schemas.ts';

/** Maximum number of tasks that one request can rerun or revoke, so that it finishes before a proxy times out. */
const MAX_BULK_TASKS = 5000;
/** A dry run precedes a confirmation, so it must answer quickly. */
const MAX_DRY_RUN_TASKS = 100;
/** A revoke answers after this time, even if the search for the tasks' messages in long queues is still going on. */
const MAX_EXPIRE_WAIT_MS = 2000;

const TaskSelection = z.strictObject({
  ids: z.array(z.string().min(1)).min(1).max(1000).optional(),
  filter: Filter.optional().describe(`Instead of ids: the tasks that match, at most ${MAX_BULK_TASKS}`),
});

export const HISTORY_OPERATIONS = [
  operation({
    id: 'listPastTasks',
    path: '/history/tasks',
    summary: 'List past tasks, the latest first',
    input: Filter.extend({
      ...ActionsQuery.shape,
      id: z
        .union([z.string().min(1), z.array(z.string().min(1)).max(100)])
        .optional()
        .describe('Only the task with this id. Repeat it for several'),
      limit: z.coerce.number().int().min(1).max(1000).default(100),
      cursor: text,
    }),
    output: documents.PastTaskList,
    async handle(call) {
      const { app } = call;
      const { id, limit, cursor, actions, ...given } = call.input;
      const filter = { ...filterOf(given), ids: typeof id === 'string' ? [id] : id };
      const page = await app.history.list({ ...filter, limit, cursor });
      const offers = actions === 'true' ? await offersOf(call, page.tasks) : [];
      return {
        ...page,
        tasks: page.tasks.map((task, at) => ({ ...taskSource(task), traceback: null, actions: offers[at]?.actions })),
        coverage: await coverageOfTasks(app, filter, { queue: page.withoutQueue }),
      };
    },
  }),
  operation({
    id: 'getPastTask',
    path: '/history/tasks/{id}',
    summary: 'Get a past task, with the other tasks of its canvas',
    input: NoInput,
    output: documents.PastTaskDocument,
    async handle({ app, id }) {
      const task = await app.history.find(id);
      return task && { task: taskSource(task), relatives: await app.history.relatives(task) };
    },
  }),
  operation({
    id: 'rerunTasks',
    method: 'post',
    path: '/history/rerun',
    summary: 'Run failed tasks again under their ids, and tasks whose worker has died if they are named by id',
    input: TaskSelection.extend({
      args: z.array(z.unknown()).optional().describe('With one id: other positional arguments'),
      kwargs: z.record(z.string(), z.unknown()).optional().describe('With one id: keyword arguments to change'),
      scope: GivenScope.optional().describe('With ids: the values of the headers that `needs_scope` names'),
      dry_run: z
        .boolean()
        .default(false)
        .describe(`Only report what would happen, for at most ${MAX_DRY_RUN_TASKS} tasks`),
    }),
    output: documents.RerunResult,
    async handle({ app, input: { args, kwargs, scope, dry_run: dryRun, ...selection }, maySend }) {
      if ((args ?? kwargs) !== undefined && selection.ids?.length !== 1)
        throw new InputError('args and kwargs require exactly one id');
      if (scope !== undefined && selection.ids === undefined) throw new InputError('scope requires ids');
      rejectReservedFields({ kwargs });
      const ids = await selectTaskIds(app, selection, (taskState) => taskState === 'FAILURE');
      // `maySend` throws ForbiddenError for a task that `celeriac_manager_tasks` does not allow, which would fail the
      // whole request with 403. If several tasks are selected, throw InputError instead: `rerunAll` then lists that
      // task under `refused` and continues with the others.
      const check = (name: string): void => {
        try {
          maySend(name);
        } catch (error) {
          throw error instanceof ForbiddenError && ids.length > 1 ? new InputError(error.message) : error;
        }
      };
      // Of a filter's tasks, a dry run checks the latest, because a task usually fails before the one that waits for it.
      const sample = selection.ids === undefined ? ids.slice(-MAX_DRY_RUN_TASKS) : ids.slice(0, MAX_DRY_RUN_TASKS);
      const chosen = dryRun ? sample : ids;
      // The only match of a filter was not named, so it must not count as a single id.
      const choice = selection.ids === undefined && chosen.length === 1 ? { ids: chosen } : chosen;
      const { sent, refused, needScope } = await app.history.rerunAll(choice, {
        args,
        kwargs,
        scope,
        check,
        dryRun,
      });
      return {
        message: `${pluralize(sent.length, 'task')} ${dryRun ? 'would be ' : ''}sent again${refused.length === 0 ? '' : `, ${refused.length} refused`}.`,
        sent,
        refused: refused.map(({ taskId, reason }) => ({
          taskId,
          reason: withoutCommands(reason),
          ...(needScope?.includes(taskId) === true && { needsScope: app.config.celeriacScopeHeaders }),
        })),
      };
    },
  }),
  operation({
    id: 'revokeTasks',
    method: 'post',
    path: '/history/revoke',
    summary: 'Revoke tasks that have not finished, and tasks whose worker has died if they are named by id',
    input: TaskSelection.extend({ terminate: z.boolean().default(false).describe('Also terminate running tasks') }),
    output: documents.RevokeResult,
    async handle({ app, input: { terminate, ...selection } }) {
      const ids = await selectTaskIds(
        app,
        selection,
        (taskState) => OPEN_STATES.has(taskState) || taskState === 'UNKNOWN',
      );
      if (ids.length > 0) {
        await app.history.whileRevoking(ids, () => app.control.revoke(ids, { terminate }));
        const expiring = app.history.expireMessages(ids).catch((error: unknown) => {
          app.logger.warn('Cannot expire revoked messages, so a Python worker that starts later may run them', {
            error,
          });
        });
        await withTimeout(MAX_EXPIRE_WAIT_MS, expiring);
      }
      const running = terminate || ids.length === 0 ? [] : await app.history.runningAmong(ids);
      const notice = running.length === 0 ? '' : ` ${describeRunning(running)}`;
      return {
        message: `${pluralize(ids.length, 'task')} revoked.${notice}`,
        ids,
        ...(running.length > 0 && { running }),
      };
    },
  }),
];

/**
 * Returns the ids of the tasks that the request selects. Tasks selected by a filter are sorted oldest first.
 * @param isEligible - returns true for the task states that the operation applies to. Only used with a filter.
 */
async function selectTaskIds(
  { history }: Celeriac,
  { ids, filter }: z.output<typeof TaskSelection>,
  isEligible: (state: string) => boolean,
): Promise<string[]> {
  if (ids !== undefined && filter === undefined) return ids;
  if (ids !== undefined || filter === undefined) throw new InputError('give either ids or a filter');
  const states = (filter.state === undefined ? HISTORY_STATES : parseStates(filter.state)).filter(isEligible);
  const pages = await Promise.all(
    states.map((each) => history.list({ ...filterOf(filter), state: each, limit: MAX_BULK_TASKS + 1 })),
  );
  const tasks = pages.flatMap((page) => page.tasks);
  if (tasks.length > MAX_BULK_TASKS)
    throw new InputError(`more than ${MAX_BULK_TASKS} tasks match: narrow the filter, or use the command line`);
  return tasks.sort((a, b) => a.atMs - b.atMs).map(({ id }) => id);
}
