/** The `/cluster` routes that manage queues. */
import type { PauseReport } from '../../../operations/queues/pausing.ts';
import { listQueues } from '../../../operations/queues/queue-list.ts';
import * as documents from '../documents.ts';
import { action, NoInput, operation, pluralize } from './operation.ts';
import { CONFIRM_TIMEOUT, INSPECT_TIMEOUT } from './replies.ts';

export const QUEUE_OPERATIONS = [
  operation({
    id: 'describeQueues',
    path: '/cluster/queues',
    summary: 'List queues, with their message counts by state',
    input: NoInput,
    output: documents.QueueList,
    async handle({ app, system }) {
      // Unlike the conditions, the list includes broadcast queues.
      const queueNames = app.queues.select({ nodename: '' }).map(({ name }) => name);
      const [queues, inWorkers] = await Promise.all([
        listQueues({ ...system.fleetPorts(), queueNames }, { timeout: INSPECT_TIMEOUT }),
        app.control.countWaitingInWorkers(),
      ]);
      return {
        queues: queues.map((queue) => ({
          ...queue,
          inWorkers: inWorkers.get(queue.name) ?? { scheduled: 0, reserved: 0 },
          oldestSeconds: queue.oldest?.seconds ?? null,
          oldestIsExact: queue.oldest?.isExact ?? true,
        })),
      };
    },
  }),
  ...(['pause', 'resume'] as const).map((verb) =>
    action({
      id: `${verb}Queue`,
      path: `/cluster/queues/{id}/${verb}`,
      summary: verb === 'pause' ? 'Pause a queue' : 'Resume a paused queue',
      handle: async ({ app, id }) =>
        describePause(`${verb}d`, await app.control[`${verb}Queue`](id, { timeout: CONFIRM_TIMEOUT })),
    }),
  ),
  operation({
    id: 'checkPurge',
    path: '/cluster/queues/{id}/purge',
    summary: 'Check whether a purge would delete messages that are due later',
    input: NoInput,
    output: documents.DueLater,
    docs: { responses: { 404: null } },
    handle: async ({ app, id }) => ({ notice: await app.control.dueLaterNotice(id) }),
  }),
  action({
    id: 'purgeQueue',
    path: '/cluster/queues/{id}/purge',
    summary: 'Delete the messages of a queue that are queued or wait for a limit',
    async handle({ app, id }) {
      // Purging deletes the Redis key with the queue's name. Respond with 404 unless the name is a known queue, so that
      // a request cannot delete an unrelated key.
      if (!(await app.control.listQueues({ timeout: INSPECT_TIMEOUT })).some(({ name }) => name === id)) return null;
      const count = await app.control.purge({ queues: [id] });
      return `${pluralize(count, 'message')} deleted from ${id}.`;
    },
  }),
];

function describePause(verb: string, { queue, told, unconfirmed, silent }: PauseReport): string {
  const missing = [...unconfirmed, ...silent];
  const sentences = [`Queue ${queue} is ${verb}.`];
  if (verb === 'paused' && told.length > 0)
    sentences.push(`${told.join(', ')} may still run prefetched tasks, and will consume again after a restart.`);
  if (missing.length > 0) sentences.push(`No confirmation from ${missing.join(', ')}.`);
  return sentences.join(' ');
}
