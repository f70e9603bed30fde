/** The routes that explain a workflow that hangs, and a worker that has died. */
import type { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import { isRecentlyLost, type DepartedWorker } from '../../../operations/history/departed-workers.ts';
import { snakeCaseKeys } from '../../../util/values/snake-case.ts';
import * as documents from '../documents.ts';
import { isoTime, NoInput, operation } from './operation.ts';

export const INCIDENT_OPERATIONS = [
  operation({
    id: 'getWorkflow',
    method: 'get',
    path: '/tasks/{id}/workflow',
    summary: 'Get the tasks of a workflow, and what blocks it',
    subject: 'searching for a task',
    output: documents.WorkflowDocument,
    docs: {
      id: "The id of any task of the workflow, or of the group that is a chord's header",
      responses: { 200: 'The workflow, even if nothing but the id is known', 404: null },
    },
    handle: async ({ app, id }) =>
      snakeCaseKeys(await app.history.workflow(id)) as z.output<typeof documents.WorkflowDocument>,
  }),
  operation({
    id: 'listDepartedWorkers',
    method: 'get',
    path: '/history/workers',
    summary: 'List the workers that have died or shut down, with the tasks that they had not finished',
    input: NoInput,
    output: documents.DepartedWorkerList,
    async handle({ app }) {
      const workers = await app.history.departedWorkers();
      return {
        workers: workers.map(({ sinceMs, isBack, tasks, ...worker }) => ({
          ...worker,
          since: isoTime(sinceMs),
          is_back: isBack,
          tasks: tasks.map(({ atMs: _, reason: _reason, wasRunning, ...task }) => ({
            ...task,
            was_running: wasRunning,
          })),
        })),
      };
    },
  }),
  operation({
    id: 'dismissWorker',
    method: 'post',
    path: '/history/workers/{id}/dismiss',
    summary: 'Remove a worker that has left from the lists and the warnings',
    input: NoInput,
    output: documents.ActionResult,
    docs: { id: 'The id of an entry in /history/workers' },
    async handle({ app, id }) {
      const worker = await app.history.dismissWorker(id);
      return worker === null ? null : { message: `${worker.name} is no longer listed.` };
    },
  }),
];

/** Returns the workers that were lost recently, the latest first. */
export async function lostWorkers({ history }: Celeriac): Promise<DepartedWorker[]> {
  const workers = await history.departedWorkers();
  return workers.filter(isRecentlyLost);
}
