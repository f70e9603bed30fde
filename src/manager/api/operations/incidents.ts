/** The routes that explain a workflow that hangs, and a worker that has died. */
import { z } from 'zod';
import { receivedTasks } from '../../../operations/history/received-tasks.ts';
import { workflow } from '../../../operations/workflow/workflow.ts';
import { coverageOfTasks } from '../coverage.ts';
import * as documents from '../documents.ts';
import { action, NoInput, operation } from './operation.ts';

export const INCIDENT_OPERATIONS = [
  operation({
    id: 'getWorkflow',
    path: '/tasks/{id}/workflow',
    summary: 'Get the tasks of a workflow, and what blocks it',
    subject: 'searching for a task',
    output: documents.WorkflowDocument,
    docs: {
      id: "The id of any task of the workflow, or of the group that is a chord's header",
      responses: { 200: 'The workflow, even if nothing but the id is known', 404: null },
    },
    handle: ({ system, id }) => workflow(system.searchPorts(id), id),
  }),
  operation({
    id: 'listDepartedWorkers',
    path: '/history/workers',
    summary: 'List the workers that have died or shut down, with the tasks that they had not finished',
    input: NoInput,
    output: documents.DepartedWorkerList,
    handle: async ({ app }) => ({ workers: await app.history.departedWorkers() }),
  }),
  operation({
    id: 'listReceivedTasks',
    path: '/history/workers/{id}/tasks',
    summary: 'List all tasks that a worker had received before it left, the unfinished ones first',
    input: z.strictObject({
      offset: z.coerce.number().int().min(0).default(0),
      limit: z.coerce.number().int().min(1).max(1000).default(100),
    }),
    output: documents.ReceivedTaskList,
    docs: { id: 'The id of an entry in /history/workers' },
    async handle({ app, id, input: { offset, limit } }) {
      const past = await app.history.past();
      const process = past.workers.find((each) => each.id === id);
      if (process === undefined) return null;
      const all = receivedTasks(process, past);
      const page = all.slice(offset, offset + limit).map(({ task, stage, atMs }) => ({ ...task, stage, atMs }));
      return {
        tasks: await app.history.withContinuedJobs(page, false),
        total: all.length,
        coverage: await coverageOfTasks(app, { since: new Date(process.fromMs) }, {}),
      };
    },
  }),
  action({
    id: 'dismissWorker',
    path: '/history/workers/{id}/dismiss',
    summary: 'Remove a worker that has left from the lists and the warnings',
    docs: { id: 'The id of an entry in /history/workers' },
    async handle({ app, id }) {
      const worker = await app.history.dismissWorker(id);
      return worker === null ? null : `${worker.name} is no longer listed.`;
    },
  }),
];
