/** The `/cluster` routes that list and control workers, celeriac's and Python's. */
import { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import { backlogOwner } from '../../../broker/base/keys.ts';
import type { WorkerProcess } from '../../../features/history/roster.ts';
import { InputError } from '../../../errors.ts';
import { objectOrEmpty } from '../../../util/values/objects.ts';
import * as documents from '../documents.ts';
import type { Source } from '../to-document.ts';
import type { EventSenders } from '../event-senders.ts';
import { action, operation, pluralize } from './operation.ts';
import { poolOf, RESIZE_POOL } from './pools.ts';
import { broadcast, broadcastToProcesses, CONFIRM_TIMEOUT, itemsOf, numberOrNull, requestFrom } from './replies.ts';
import { isRecentlyLost } from '../../../operations/history/departed-workers.ts';

type Process = Source<typeof documents.Worker>['processes'][number];

/** Maximum number of running tasks that are listed for each worker, unless the request names one. */
const MAX_ACTIVE = 100;
const MAX_SKEW_MS = 86_400_000;

export const WORKER_OPERATIONS = [
  operation({
    id: 'describeWorkers',
    path: '/cluster/workers',
    summary: 'List the workers that reply, with their pools, queues and running tasks, and those that are lost',
    input: z.strictObject({
      name: z.string().min(1).max(255).optional().describe('Only this worker, with all of its running tasks'),
    }),
    output: documents.WorkerList,
    async handle({ app, eventSenders, input }) {
      // Read before the lost workers, so that one that is just declared lost is in at least one of the two.
      const { workers: roster } = await app.history.past();
      const askedAtMs = Date.now();
      const [stats, queues, active, lost] = await Promise.all([
        broadcastToProcesses(app, 'stats'),
        broadcast(app, 'active_queues'),
        broadcast(app, 'active', { safe: true }),
        app.history.departedWorkers().then((departed) => departed.filter(isRecentlyLost)),
      ]);
      const replying = new Set([...stats.keys(), ...queues.keys(), ...active.keys()]);
      const missing = new Map(
        lost
          .toReversed()
          .flatMap((worker) => (worker.wasRestarted || replying.has(worker.name) ? [] : [[worker.name, worker]])),
      );
      const names = [...replying, ...missing.keys()].filter((name) => name === (input.name ?? name)).sort();
      const workers = names.map((name) => {
        const replies = stats.get(name) ?? [];
        const processes = replies.map((reply) => processOf(name, reply, roster, askedAtMs)).sort(byStart);
        const running = itemsOf(active.get(name));
        const consumed = itemsOf(queues.get(name)).map((queue) => String(queue['name']));
        return {
          name,
          lostSince: missing.get(name)?.sinceMs ?? null,
          language: missing.get(name)?.language ?? commonTo(processes.map(({ language }) => language)),
          ...(replies.length > 1 ? sharedPoolOf(processes) : poolOf(replies[0])),
          uptime: processes[0]?.uptime ?? null,
          accepted: processes.reduce((sum, { accepted }) => sum + accepted, 0),
          sendsEvents: sendsEvents(eventSenders, name, replies),
          queues: [...new Set(consumed)].filter((queue) => backlogOwner(queue) === null),
          running: running.length,
          active: running.slice(0, input.name === undefined ? MAX_ACTIVE : Infinity).map((task) => ({
            id: String(task['id']),
            name: String(task['name']),
            started: numberOrNull(task['time_start']),
          })),
          processes,
        };
      });
      const online = new Set(roster.flatMap(({ name, status }) => (status === 'online' ? name : [])));
      const silent = [...online].filter((name) => name === (input.name ?? name) && !names.includes(name)).sort();
      return { workers, silentWorkers: silent, keepsEventsOn: eventSenders.keepsOn };
    },
  }),
  action({
    id: 'enableEvents',
    path: '/cluster/enable-events',
    summary: 'Make workers send task events, until they restart',
    input: z.strictObject({
      workers: z.array(z.string().min(1).max(255)).min(1).max(1000).optional().describe('By default all workers'),
    }),
    async handle({ app, eventSenders, input: { workers } }) {
      const options = workers === undefined ? {} : { destination: workers, timeout: CONFIRM_TIMEOUT };
      const replies = await broadcast(app, 'enable_events', {}, options);
      const confirmed = [...replies.keys()].filter((node) => 'ok' in objectOrEmpty(replies.get(node)));
      for (const node of confirmed) eventSenders.heard(node);
      const missing = (workers ?? [...replies.keys()]).filter((node) => !confirmed.includes(node));
      const done = `${pluralize(confirmed.length, 'worker')} turned task events on, until the next restart.`;
      return missing.length === 0 ? done : `${done} No confirmation from ${missing.join(', ')}.`;
    },
  }),
  RESIZE_POOL,
  action({
    id: 'cancelConsumer',
    path: '/cluster/workers/{id}/cancel-queue',
    summary: 'Make a worker stop consuming a queue',
    input: z.strictObject({ queue: z.string().min(1).max(255) }),
    async handle({ app, id, input: { queue } }) {
      const reply = await requestFrom(app, id, 'cancel_consumer', { queue });
      if (reply === undefined) return null;
      const { error } = objectOrEmpty(reply);
      if (typeof error === 'string') throw new InputError(`${id} refused to cancel the queue: ${error}`);
      return `${id} no longer consumes ${queue}.`;
    },
  }),
  action({
    id: 'shutDownWorker',
    path: '/cluster/workers/{id}/shutdown',
    summary: 'Shut a worker down, after its running tasks',
    async handle({ app, id }) {
      await app.control.shutdown({ destination: [id] });
      return `${id} was told to shut down.`;
    },
  }),
];

/**
 * Returns whether the workers of a name all send task events, or null if that is unknown. Only celeriac workers report
 * it. Events do not say which of several workers with one name has sent them.
 * @param replies - the `stats` of each of these workers
 */
function sendsEvents(eventSenders: EventSenders, node: string, replies: readonly unknown[]): boolean | null {
  const reported = replies.map((stats) => objectOrEmpty(objectOrEmpty(stats)['celeriac'])['sends_task_events']);
  if (reported.includes(false)) return false;
  if (reported.length > 0 && reported.every((each) => each === true)) return true;
  if (replies.length > 1) return null;
  // A worker without heartbeats shows only here that it accepts tasks.
  if ('total' in objectOrEmpty(replies[0])) eventSenders.counted(node, acceptedOf(replies[0]));
  return eventSenders.sendsEvents(node);
}

export async function workersWithoutEvents(app: Celeriac, eventSenders: EventSenders): Promise<string[]> {
  if (app.config.celeriacHistoryMaxBytes === 0) return [];
  const stats = await broadcastToProcesses(app, 'stats');
  return [...stats.keys()].filter((node) => sendsEvents(eventSenders, node, stats.get(node) ?? []) === false).sort();
}

function processOf(name: string, stats: unknown, roster: readonly WorkerProcess[], askedAtMs: number): Process {
  const [pid, uptime] = [numberOrNull(objectOrEmpty(stats)['pid']), numberOrNull(objectOrEmpty(stats)['uptime'])];
  const { pool, concurrency } = poolOf(stats);
  // The roster has the start on the worker's own clock, like the times of its events. The uptime has whole seconds.
  const known = roster.findLast((each) => each.name === name && each.pid === pid && each.status === 'online');
  const startedMs = known?.fromMs || (uptime === null ? null : Math.max(0, askedAtMs - (uptime + 1) * 1000));
  const started = startedMs === null || startedMs > askedAtMs + MAX_SKEW_MS ? null : startedMs;
  return { pid, language: languageOf(stats), pool, concurrency, uptime, started, accepted: acceptedOf(stats) };
}

const byStart = (a: Process, b: Process): number => (b.uptime ?? 0) - (a.uptime ?? 0) || (a.pid ?? 0) - (b.pid ?? 0);

/** Describes the pools of several workers with one name. They cannot be resized, because a command would reach all. */
function sharedPoolOf(processes: readonly Process[]): ReturnType<typeof poolOf> {
  const isKnown = processes.every(({ concurrency }) => concurrency !== null);
  return {
    ...poolOf(undefined),
    pool: commonTo(processes.map(({ pool }) => pool)),
    concurrency: isKnown ? processes.reduce((sum, { concurrency }) => sum + (concurrency ?? 0), 0) : null,
  };
}

/** Returns the value that all have, or null if they differ. */
const commonTo = <T>(values: readonly T[]): T | null => (new Set(values).size === 1 ? (values[0] as T) : null);

function languageOf(stats: unknown): 'node' | 'python' | null {
  if (!('pool' in objectOrEmpty(stats))) return null;
  return 'celeriac' in objectOrEmpty(stats) ? 'node' : 'python';
}

function acceptedOf(stats: unknown): number {
  const counts = Object.values(objectOrEmpty(objectOrEmpty(stats)['total']));
  return counts.reduce<number>((sum, count) => sum + (numberOrNull(count) ?? 0), 0);
}
