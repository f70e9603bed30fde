/**
 * The `/schedules` routes for periodic tasks, which are read from RedBeat's entries in Redis or from the app's
 * settings.
 */
import { z } from 'zod';
import { runEntryNow, setEntryEnabled } from '../../../beat/manage.ts';
import { describeSchedulePage } from '../../../beat/overview.ts';
import { latestOutcomes, outcomeOfEntry } from '../../../operations/health/latest-outcomes.ts';
import { THRESHOLDS } from '../../../operations/health/thresholds.ts';
import * as documents from '../documents.ts';
import { action, NoInput, operation } from './operation.ts';

export const SCHEDULE_OPERATIONS = [
  operation({
    id: 'listSchedules',
    path: '/schedules',
    summary: 'List periodic tasks, with their last and next run, and tell whether a beat is running',
    input: z.strictObject({
      search: z.string().min(1).optional().describe("A part of the entry's name"),
      offset: z.coerce.number().int().min(0).default(0),
      limit: z.coerce.number().int().min(1).max(1000).default(1000),
    }),
    output: documents.ScheduleList,
    async handle({ app, input }) {
      const { entries, beat, total, known } = await describeSchedulePage(app, THRESHOLDS.overdueMs, input);
      const past = await app.history.past();
      const outcomes = latestOutcomes(past.tasks(), past.coverage?.sinceMs ?? Infinity);
      const schedules = entries.map((entry) => {
        const latestOutcome = outcomeOfEntry(entry, known, outcomes.get(entry.task ?? ''));
        return { ...entry, canDisable: entry.source === 'redbeat', latestOutcome };
      });
      return { schedules, total, beat };
    },
  }),
  operation({
    id: 'runSchedule',
    method: 'post',
    path: '/schedules/{id}/run',
    summary: "Send an entry's task now. Its schedule stays as it is",
    input: NoInput,
    output: documents.ActionResult.extend({ task_id: z.string() }),
    async handle({ app, id, maySend }) {
      const taskId = await runEntryNow(app, id, maySend);
      return taskId === null ? null : { message: `Sent ${id} as task ${taskId}.`, taskId };
    },
  }),
  ...(['enable', 'disable'] as const).map((verb) =>
    action({
      id: `${verb}Schedule`,
      path: `/schedules/{id}/${verb}`,
      summary: verb === 'enable' ? 'Enable an entry of redbeat' : 'Disable an entry of redbeat',
      handle: async ({ app, id, maySend }) =>
        (await setEntryEnabled(app, id, verb === 'enable', maySend)) ? `${id} is ${verb}d.` : null,
    }),
  ),
];
