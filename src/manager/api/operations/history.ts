/** The `/history` routes, which query the recorded tasks of all workers and let admins rerun or revoke them. */
import { z } from 'zod';
import type { Celeriac } from '../../../client/app.ts';
import { taskDocument } from '../../../client/history/task-document.ts';
import { parseQuantity } from '../../../config/env-values.ts';
import { ForbiddenError, InputError } from '../../../errors.ts';
import type { TaskFilter } from '../../../history/query.ts';
import { HISTORY_STATES, OPEN_STATES } from '../../../history/record.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';
import * as documents from '../documents.ts';
import { isoTime, NoInput, operation, pluralize } from './operation.ts';

/** Maximum number of tasks that one request can rerun or revoke, so that it finishes before a proxy times out. */
const MAX_BULK_TASKS = 5000;

const text = z.string().min(1).max(1000).optional();
const Filter = z.strictObject({
  state: text.describe(`In any letter case: ${HISTORY_STATES.join(', ')}`),
  name: text.describe('The name of a task; * stands for any text'),
  queue: text,
  worker: text,
  since: text.describe('A time in ISO 8601, or an age such as 1h'),
  until: text.describe('Same format as since'),
  search: text.describe('Text to find in the id, name, arguments, result or error'),
  error: text.describe('The error of a group from /history/errors'),
});
const TaskSelection = z.strictObject({
  ids: z.array(z.string().min(1)).min(1).max(1000).optional(),
  filter: Filter.optional().describe(`Instead of ids: the tasks that match, at most ${MAX_BULK_TASKS}`),
});

export const HISTORY_OPERATIONS = [
  operation({
    id: 'listPastTasks',
    method: 'get',
    path: '/history/tasks',
    summary: 'List past tasks, the latest first',
    input: Filter.extend({ limit: z.coerce.number().int().min(1).max(1000).default(100), cursor: text }),
    output: documents.PastTaskList,
    async handle({ app, input: { limit, cursor, ...filter } }) {
      const { tasks, total, nextCursor } = await app.history.list({ ...filterOf(filter), limit, cursor });
      return {
        tasks: tasks.map((task) => ({ ...taskDocument(task), traceback: null })),
        total,
        next_cursor: nextCursor,
      };
    },
  }),
  operation({
    id: 'getPastTask',
    method: 'get',
    path: '/history/tasks/{id}',
    summary: 'Get a past task, with the other tasks of its canvas',
    input: NoInput,
    output: documents.PastTaskDocument,
    async handle({ app, id }) {
      const task = await app.history.find(id);
      if (task === null) return null;
      const relatives = (await app.history.relatives(task)).map(taskDocument);
      return {
        task: taskDocument(task),
        relatives: relatives.map(({ id, name, state, parent_id }) => ({ id, name, state, parent_id })),
      };
    },
  }),
  operation({
    id: 'listErrors',
    method: 'get',
    path: '/history/errors',
    summary: 'Group failed tasks by their error; the 100 largest groups',
    input: Filter,
    output: documents.ErrorList,
    async handle({ app, input }) {
      const groups = await app.history.errors(filterOf(input));
      return { errors: groups.slice(0, 100).map(({ lastAtMs, ...group }) => ({ ...group, last: isoTime(lastAtMs) })) };
    },
  }),
  operation({
    id: 'countPastTasks',
    method: 'get',
    path: '/history/counts',
    summary: 'Count tasks by the minute, and list the gaps in the recording',
    input: z.strictObject({ minutes: z.coerce.number().int().min(1).max(1440).default(60) }),
    output: documents.CountsDocument,
    async handle({ app: { history }, input }) {
      const [counts, { isRecording, sinceMs, gaps }] = await Promise.all([
        history.counts(input.minutes),
        history.coverage(),
      ]);
      return {
        minutes: counts.map(({ atMs, waitSeconds, runSeconds, ...rest }) => ({
          time: isoTime(atMs),
          ...rest,
          wait: waitSeconds,
          runtime: runSeconds,
        })),
        is_recording: isRecording,
        since: sinceMs === null ? null : isoTime(sinceMs),
        gaps: gaps
          .filter(({ toMs }) => toMs >= (counts[0]?.atMs ?? 0))
          .map(({ fromMs, toMs, reason }) => ({ from: isoTime(fromMs), to: isoTime(toMs), reason })),
      };
    },
  }),
  operation({
    id: 'rerunTasks',
    method: 'post',
    path: '/history/rerun',
    summary: 'Run failed tasks again under their ids',
    input: TaskSelection.extend({
      args: z.array(z.unknown()).optional().describe('With one id: other positional arguments'),
      kwargs: z.record(z.string(), z.unknown()).optional().describe('With one id: keyword arguments to change'),
    }),
    output: documents.RerunResult,
    async handle({ app, input: { args, kwargs, ...selection }, maySend }) {
      if ((args ?? kwargs) !== undefined && selection.ids?.length !== 1)
        throw new InputError('args and kwargs require exactly one id');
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
      const { sent, refused } = await app.history.rerunAll(ids, { args, kwargs, check });
      return {
        message: `${pluralize(sent.length, 'task')} sent again${refused.length === 0 ? '' : `, ${refused.length} refused`}.`,
        sent: sent.map(({ taskId: id, notes }) => ({ id, notes })),
        refused: refused.map(({ taskId: id, reason }) => ({ id, reason })),
      };
    },
  }),
  operation({
    id: 'revokeTasks',
    method: 'post',
    path: '/history/revoke',
    summary: 'Revoke tasks that have not finished',
    input: TaskSelection.extend({ terminate: z.boolean().default(false).describe('Also terminate running tasks') }),
    output: documents.ActionResult,
    async handle({ app, input: { terminate, ...selection } }) {
      const ids = await selectTaskIds(
        app,
        selection,
        (taskState) => OPEN_STATES.has(taskState) || taskState === 'UNKNOWN',
      );
      if (ids.length > 0) await app.control.revoke(ids, { terminate });
      return { message: `${pluralize(ids.length, 'task')} revoked.` };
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
  const states = filter.state === undefined ? HISTORY_STATES.filter(isEligible) : [filter.state];
  const pages = await Promise.all(
    states.map((each) => history.list({ ...filterOf(filter), state: each, limit: MAX_BULK_TASKS + 1 })),
  );
  const tasks = pages.flatMap((page) => page.tasks).filter((task) => isEligible(task.state));
  if (tasks.length > MAX_BULK_TASKS)
    throw new InputError(`more than ${MAX_BULK_TASKS} tasks match: narrow the filter, or use the command line`);
  return tasks.sort((a, b) => a.atMs - b.atMs).map(({ id }) => id);
}

function filterOf({ since, until, ...rest }: z.output<typeof Filter>): TaskFilter {
  return { ...rest, since: parseTime('since', since), until: parseTime('until', until) };
}

function parseTime(path: string, given: string | undefined): Date | undefined {
  if (given === undefined) return undefined;
  const age = parseQuantity(given, 'seconds');
  // In a query string, an unescaped `+` is decoded as a space, so `12:00+01:00` arrives as `12:00 01:00`. Put the `+`
  // back.
  const atMs =
    age === undefined ? parseIso8601(given.replace(/ (?=\d\d:\d\d$)/u, '+'))?.epochMs : Date.now() - age * 1000;
  if (atMs !== undefined) return new Date(atMs);
  const message = 'must be a time in ISO 8601, or an age such as 1h';
  throw new InputError(`${path} ${message}`, [{ path, message }]);
}
