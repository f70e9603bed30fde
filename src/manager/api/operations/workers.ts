/** The `/cluster` routes that list and control workers, celeriac's and Python's. */
import { z } from 'zod';
import { backlogOwner } from '../../../broker/base/keys.ts';
import * as documents from '../documents.ts';
import type { EventSenders } from '../event-senders.ts';
import { lostWorkers } from './incidents.ts';
import { isoTime, NoInput, operation, pluralize } from './operation.ts';
import { poolOf, RESIZE_POOL } from './pools.ts';
import { broadcast, CONFIRM_TIMEOUT, fieldsOf, itemsOf, numberOrNull } from './replies.ts';

export const WORKER_OPERATIONS = [
  operation({
    id: 'describeWorkers',
    method: 'get',
    path: '/cluster/workers',
    summary: 'List the workers that reply, with their pools, queues and running tasks, and those that are lost',
    input: NoInput,
    output: documents.WorkerList,
    async handle({ app, eventSenders }) {
      const [stats, queues, active, lost] = await Promise.all([
        broadcast(app, 'stats'),
        broadcast(app, 'active_queues'),
        broadcast(app, 'active', { safe: true }),
        lostWorkers(app),
      ]);
      const replying = new Set([...stats.keys(), ...queues.keys(), ...active.keys()]);
      const missing = new Map(
        lost
          .toReversed()
          .flatMap((worker) => (worker.isBack || replying.has(worker.name) ? [] : [[worker.name, worker]])),
      );
      const names = [...replying, ...missing.keys()].sort();
      const workers = names.map((name) => ({
        name,
        lost_since: missing.has(name) ? isoTime(missing.get(name)?.sinceMs ?? 0) : null,
        language: missing.get(name)?.language ?? languageOf(stats.get(name)),
        ...poolOf(stats.get(name)),
        uptime: numberOrNull(fieldsOf(stats.get(name))['uptime']),
        accepted: acceptedOf(stats.get(name)),
        sends_events: sendsEvents(eventSenders, name, stats.get(name)),
        queues: itemsOf(queues.get(name))
          .map((queue) => String(queue['name']))
          .filter((queue) => backlogOwner(queue) === null),
        active: itemsOf(active.get(name))
          .slice(0, 100)
          .map((task) => ({
            id: String(task['id']),
            name: String(task['name']),
            started: numberOrNull(task['time_start']),
          })),
      }));
      return { workers, keeps_events_on: eventSenders.keepsOn };
    },
  }),
  operation({
    id: 'enableEvents',
    method: 'post',
    path: '/cluster/enable-events',
    summary: 'Make workers send task events, until they restart',
    input: z.strictObject({
      workers: z.array(z.string().min(1).max(255)).min(1).max(1000).optional().describe('By default all workers'),
    }),
    output: documents.ActionResult,
    async handle({ app, eventSenders, input: { workers } }) {
      const options = workers === undefined ? {} : { destination: workers, timeout: CONFIRM_TIMEOUT };
      const replies = await broadcast(app, 'enable_events', {}, options);
      const confirmed = [...replies.keys()].filter((node) => 'ok' in fieldsOf(replies.get(node)));
      for (const node of confirmed) eventSenders.heard(node);
      const missing = (workers ?? [...replies.keys()]).filter((node) => !confirmed.includes(node));
      const done = `${pluralize(confirmed.length, 'worker')} turned task events on, until the next restart.`;
      return { message: missing.length === 0 ? done : `${done} No confirmation from ${missing.join(', ')}.` };
    },
  }),
  RESIZE_POOL,
  operation({
    id: 'cancelConsumer',
    method: 'post',
    path: '/cluster/workers/{id}/cancel-queue',
    summary: 'Make a worker stop consuming a queue',
    input: z.strictObject({ queue: z.string().min(1).max(255) }),
    output: documents.ActionResult,
    async handle({ app, id, input: { queue } }) {
      const replies = await app.control.cancelConsumer(queue, {
        destination: [id],
        reply: true,
        timeout: CONFIRM_TIMEOUT,
      });
      return replies.length === 0 ? null : { message: `${id} no longer consumes ${queue}.` };
    },
  }),
  operation({
    id: 'shutDownWorker',
    method: 'post',
    path: '/cluster/workers/{id}/shutdown',
    summary: 'Shut a worker down, after its running tasks',
    input: NoInput,
    output: documents.ActionResult,
    async handle({ app, id }) {
      await app.control.shutdown({ destination: [id] });
      return { message: `${id} was told to shut down.` };
    },
  }),
];

/** Returns whether a worker sends task events, or null if that is unknown. Only celeriac workers report it. */
export function sendsEvents(eventSenders: EventSenders, node: string, stats: unknown): boolean | null {
  const reported = fieldsOf(fieldsOf(stats)['celeriac'])['sends_task_events'];
  if (typeof reported === 'boolean') return reported;
  // A worker without heartbeats shows only here that it accepts tasks.
  if ('total' in fieldsOf(stats)) eventSenders.counted(node, acceptedOf(stats));
  return eventSenders.sendsEvents(node);
}

function languageOf(stats: unknown): 'node' | 'python' | null {
  if (!('pool' in fieldsOf(stats))) return null;
  return 'celeriac' in fieldsOf(stats) ? 'node' : 'python';
}

function acceptedOf(stats: unknown): number {
  const counts = Object.values(fieldsOf(fieldsOf(stats)['total']));
  return counts.reduce<number>((sum, count) => sum + (numberOrNull(count) ?? 0), 0);
}
