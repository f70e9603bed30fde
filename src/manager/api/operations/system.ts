/** Routes that describe the system and the caller: registered tasks, queues, workers, and where a task is. */
import { why } from '../../../operations/why/why.ts';
import { withTaskActions } from '../allowed-actions.ts';
import { principalOf } from '../context.ts';
import * as documents from '../documents.ts';
import { ActionsQuery } from '../schemas.ts';
import { operation } from './operation.ts';

export const SYSTEM_OPERATIONS = [
  operation({
    id: 'listTasks',
    path: '/tasks',
    summary: 'List the tasks that workers run',
    access: 'users',
    output: documents.TasksDocument,
    handle: async ({ system }) => ({ tasks: await system.tasks() }),
  }),
  operation({
    id: 'listQueues',
    path: '/queues',
    summary: 'List queues, with the number of waiting messages',
    access: 'users',
    output: documents.QueuesDocument,
    handle: async ({ system }) => ({ queues: await system.queues() }),
  }),
  operation({
    id: 'listWorkers',
    path: '/workers',
    summary: 'List the workers that are online',
    access: 'users',
    output: documents.WorkersDocument,
    handle: async ({ system }) => ({ workers: await system.workers.names() }),
  }),
  operation({
    id: 'explainTask',
    path: '/tasks/{id}/why',
    summary: 'Explain where a task is and what it waits for',
    subject: 'searching for a task',
    input: ActionsQuery,
    output: documents.WhereaboutsDocument,
    docs: {
      id: 'The id of a task or job',
      responses: { 200: 'The explanation, even if the task was not found', 404: null },
    },
    async handle(call) {
      const ports = call.system.searchPorts(call.id);
      const found = await why(ports, call.id);
      return call.input.actions === 'true' ? withTaskActions(call, ports, found) : found;
    },
  }),
  operation({
    id: 'getCaller',
    path: '/me',
    summary: "Get the caller's user and role",
    access: 'users',
    needsRedis: false,
    output: documents.CallerDocument,
    docs: { responses: { 200: 'The caller' } },
    handle: async ({ request }) => principalOf(request),
  }),
];
