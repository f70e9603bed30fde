/** The routes for tasks that wait: list and search them, revoke them, reschedule one, and send a new one. */
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { WAITING_STATES } from '../../../operations/base/task-places.ts';
import { describeRevoke } from '../../../operations/waiting/waiting-actions.ts';
import * as documents from '../documents.ts';
import { rejectReservedFields } from '../reserved.ts';
import { action, NoInput, operation } from './operation.ts';
import { GivenScope, time } from '../schemas.ts';
import { describeReschedule } from '../../../operations/waiting/reschedule.ts';
import { sendingForOperator } from '../../../tasks/context/passed-headers.ts';

const text = z.string().min(1).max(1000);
const queueHint = text.optional().describe('The queue, if it is known. It shortens the search');
const YEAR_SECONDS = 366 * 86_400;

export const WAITING_OPERATIONS = [
  operation({
    id: 'listWaitingTasks',
    path: '/waiting',
    summary: 'List or search the tasks that wait, in one queue or in all',
    input: z.strictObject({
      queue: text.optional(),
      state: z
        .enum([...WAITING_STATES, 'due'])
        .optional()
        .describe('due stands for queued and limited'),
      limit_name: text.optional().describe('The tasks that wait for this limit'),
      limit_key: z.string().max(1000).optional().describe('With limit_name: a key from /cluster/limits'),
      name: text.optional().describe('The name of a task; * stands for any text'),
      search: text.optional().describe('Text to find in the id, name or masked arguments'),
      problem: z
        .enum(['unreadable', 'abandoned'])
        .optional()
        .describe(
          'unreadable: no task name can be read. abandoned: held by a dead worker, or past the visibility timeout',
        ),
      limit: z.coerce.number().int().min(1).max(1000).default(50),
      cursor: z.string().min(1).optional(),
    }),
    output: documents.WaitingTaskList,
    handle: ({ system, input: { limit_name: limitName, limit_key: limitKey, ...query } }) =>
      system.waiting({ ...query, limitName, limitKey }),
  }),
  operation({
    id: 'countApprovals',
    path: '/cluster/approvals',
    summary: 'Count the jobs that wait for a value',
    input: NoInput,
    output: documents.ApprovalCount,
    handle: async ({ manager }) => ({ count: await manager.countAwaitingValue() }),
  }),
  operation({
    id: 'sampleQueue',
    path: '/cluster/queues/{id}/sample',
    summary: 'Estimate from a sample which tasks fill a queue',
    input: NoInput,
    output: documents.QueueSample,
    docs: { responses: { 404: null } },
    handle: ({ app, id }) => app.control.sampleQueue(id),
  }),
  operation({
    id: 'revokeWaitingTasks',
    method: 'post',
    path: '/waiting/revoke',
    summary: 'Revoke waiting tasks, also for workers that start later',
    input: z.strictObject({ ids: z.array(text).min(1).max(1000), queue: queueHint }),
    output: documents.RevokeWaitingResult,
    async handle({ app, input: { ids, queue } }) {
      const report = await app.history.revokeWaiting(ids, { queue });
      return { ...report, message: describeRevoke(report) };
    },
  }),
  action({
    id: 'startWaitingTask',
    path: '/waiting/{id}/start',
    summary: 'Start a task now that waits in Redis for its ETA',
    input: z.strictObject({ queue: queueHint }),
    docs: { id: 'The id of a task', responses: { 404: 'No task with this id is scheduled' } },
    async handle({ app, id, input: { queue }, maySend }) {
      const report = await app.control.startWaiting(id, { queue, check: maySend });
      return report && describeReschedule(id, { ...report, eta: null });
    },
  }),
  action({
    id: 'rescheduleWaitingTask',
    path: '/waiting/{id}/reschedule',
    summary: 'Move a task that waits in Redis for its ETA to another time',
    input: z.strictObject({
      eta: time.optional().describe('The new time. One that has passed starts the task now'),
      countdown: z.number().min(0).optional().describe('Instead of eta: the new time in seconds from now'),
      queue: queueHint,
    }),
    docs: { id: 'The id of a task', responses: { 404: 'No task with this id is scheduled' } },
    async handle({ app, id, input, maySend }) {
      const report = await app.control.reschedule(id, { ...input, check: maySend });
      return report && describeReschedule(id, report);
    },
  }),
  operation({
    id: 'listTaskRoutes',
    path: '/cluster/task-routes',
    summary: 'List the known tasks, each with its default queue and the queues in which a worker would run it',
    input: NoInput,
    output: documents.TaskRouteList,
    async handle({ app, system }) {
      const [names, served] = await Promise.all([system.tasks(), system.workers.queuesByTask()]);
      const tasks = names.map((name) => {
        const definition = app.registry.find(name);
        const queue = app.sender.queueOf(name, definition ? app.sendOptionsOf(definition) : {}) ?? null;
        return { name, queue, servedIn: served.get(name) ?? [] };
      });
      const headers = app.config.celeriacScopeHeaders;
      return { tasks, ...(headers.length > 0 && { scopeHeaders: headers }) };
    },
  }),
  operation({
    id: 'sendTask',
    method: 'post',
    path: '/cluster/send-task',
    summary: 'Send a new task',
    input: z.strictObject({
      name: z.string().min(1).max(255),
      args: z.array(z.unknown()).default([]),
      kwargs: z.record(z.string(), z.unknown()).default({}),
      queue: z.string().min(1).max(255).optional().describe("By default, as the task's options or task_routes say"),
      countdown: z.number().min(0).max(YEAR_SECONDS).optional().describe('Seconds until the task may start'),
      scope: GivenScope.optional().describe('Values for the headers in celeriac_scope_headers'),
    }),
    output: documents.SendResult,
    async handle({ app, system, input: { name, args, kwargs, queue, countdown, scope }, maySend }) {
      maySend(name);
      rejectReservedFields({ kwargs });
      const definition = app.registry.find(name);
      const options = {
        ...(definition && app.sendOptionsOf(definition)),
        args,
        kwargs,
        ...(queue === undefined ? {} : { queue }),
        ...(countdown ? { countdown } : {}),
      };
      // A debounced call gets its id when it is sent, and its wait is measured from its ETA.
      const taskId = options.debounce === undefined ? randomUUID() : undefined;
      if (taskId !== undefined) await app.history.announceSend(taskId, app.sender.queueOf(name, options));
      const send = () => app.sendTask(name, { ...options, ...(taskId !== undefined && { taskId }) });
      const result = await (scope === undefined ? sendingForOperator(app.config, send) : app.withScope(scope, send));
      // The task has been sent, so a failure of these checks must not fail the request.
      const checks = await Promise.allSettled([
        system.workers.warningFor(name),
        app.canvas.results.whyPending?.(result) ?? Promise.resolve(null),
      ]);
      const warnings = checks.flatMap((check) => (check.status === 'fulfilled' ? (check.value ?? []) : []));
      return { message: `Sent ${name} as task ${result.id}.`, taskId: result.id, warnings };
    },
  }),
];
