/**
 * The `/cluster` routes, which manage queues, limits and workers (celeriac and Python), and list the warnings of
 * `celeriac doctor`.
 */
import { z } from 'zod';
import { backlogOwner } from '../../../broker/base/keys.ts';
import type { Celeriac } from '../../../client/app.ts';
import type { PauseReport } from '../../../client/operations/pausing.ts';
import { InputError } from '../../../errors.ts';
import type { LimitStats } from '../../../limits/limit-config.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import * as documents from '../documents.ts';
import { NoInput, operation, pluralize } from './operation.ts';

/**
 * Seconds to wait for workers to reply to an inspect command. `CONFIRM_TIMEOUT` is the wait for them to confirm a
 * change.
 */
const INSPECT_TIMEOUT = 1;
const CONFIRM_TIMEOUT = 5;

export const QUEUE_AND_WORKER_OPERATIONS = [
  operation({
    id: 'describeQueues',
    method: 'get',
    path: '/cluster/queues',
    summary: 'List queues, with their message counts by state',
    input: NoInput,
    output: documents.QueueList,
    async handle({ app }) {
      const queues = await app.control.listQueues({ timeout: INSPECT_TIMEOUT });
      return {
        queues: queues.map(({ deadLetters, oldest, pausedSince, ...queue }) => ({
          ...queue,
          dead_letters: deadLetters,
          oldest_seconds: oldest?.seconds ?? null,
          paused_since: pausedSince?.toISOString() ?? null,
        })),
      };
    },
  }),
  operation({
    id: 'pauseQueue',
    method: 'post',
    path: '/cluster/queues/{id}/pause',
    summary: 'Pause a queue',
    input: NoInput,
    output: documents.ActionResult,
    handle: async ({ app, id }) => outcomeOf('paused', await app.control.pauseQueue(id, { timeout: CONFIRM_TIMEOUT })),
  }),
  operation({
    id: 'resumeQueue',
    method: 'post',
    path: '/cluster/queues/{id}/resume',
    summary: 'Resume a paused queue',
    input: NoInput,
    output: documents.ActionResult,
    handle: async ({ app, id }) =>
      outcomeOf('resumed', await app.control.resumeQueue(id, { timeout: CONFIRM_TIMEOUT })),
  }),
  operation({
    id: 'purgeQueue',
    method: 'post',
    path: '/cluster/queues/{id}/purge',
    summary: 'Delete the messages of a queue that are queued or wait for a limit',
    input: NoInput,
    output: documents.ActionResult,
    async handle({ app, id }) {
      // Purging deletes the Redis key with the queue's name. Respond with 404 unless the name is a known queue, so that
      // a request cannot delete an unrelated key.
      if (!(await app.control.listQueues({ timeout: INSPECT_TIMEOUT })).some(({ name }) => name === id)) return null;
      const count = await app.control.purge({ queues: [id] });
      return { message: `${pluralize(count, 'message')} deleted from ${id}.` };
    },
  }),
  operation({
    id: 'listLimits',
    method: 'get',
    path: '/cluster/limits',
    summary: 'List the limits across all workers, with the running and waiting tasks per key',
    input: NoInput,
    output: documents.LimitList,
    async handle({ app }) {
      const limitReplies = [...(await broadcast(app, 'limits')).values()].filter(isObjectNotArray);
      const reports = limitReplies.flatMap((limitReply) => Object.entries(limitReply)).filter(isLimit);
      const names = [...new Set(reports.map(([name]) => name))].sort();
      return {
        limits: names.map((name) =>
          limitOf(
            name,
            reports.flatMap(([limitName, figures]) => (limitName === name ? figures : [])),
          ),
        ),
      };
    },
  }),
  operation({
    id: 'changeLimit',
    method: 'post',
    path: '/cluster/limits/{id}',
    summary: 'Change a limit across all workers, or reset it to the value in the code',
    input: z.strictObject({
      what: z.enum(['concurrency', 'rate', 'reset']),
      value: z
        .union([z.string().max(100), z.int(), z.null()])
        .default(null)
        .describe('5, "10/m", or null for no limit'),
    }),
    output: documents.ActionResult,
    async handle({ app, id, input }) {
      const limitReplies = [...(await broadcast(app, 'limit', { name: id, ...input })).values()].filter(
        isObjectNotArray,
      );
      const done = limitReplies.map(({ ok }) => textOrNull(ok)).find((ok) => ok !== null);
      if (done !== undefined) return { message: `Changed ${done}.` };
      // No worker confirmed the change, so report why. Python workers have no `limit` command and always reply with a
      // KeyError. Skip those replies to find the error from a celeriac worker.
      const reason = limitReplies.map(({ error }) => String(error)).find((error) => !error.includes('KeyError'));
      throw new InputError(reason ?? 'no celeriac worker replied, and only a worker can change a limit');
    },
  }),
  operation({
    id: 'describeWorkers',
    method: 'get',
    path: '/cluster/workers',
    summary: 'List the workers that reply, with their pools, queues and running tasks',
    input: NoInput,
    output: documents.WorkerList,
    async handle({ app }) {
      const [stats, queues, active] = await Promise.all([
        broadcast(app, 'stats'),
        broadcast(app, 'active_queues'),
        broadcast(app, 'active', { safe: true }),
      ]);
      const names = [...new Set([...stats.keys(), ...queues.keys(), ...active.keys()])].sort();
      return { workers: names.map((name) => workerOf(name, stats.get(name), queues.get(name), active.get(name))) };
    },
  }),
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
  operation({
    id: 'listWarnings',
    method: 'get',
    path: '/cluster/warnings',
    summary: 'Run the checks of celeriac doctor',
    input: NoInput,
    output: documents.WarningList,
    handle: async ({ examine }) => ({ warnings: await examine() }),
  }),
];

/**
 * Broadcasts a remote control command and returns the replies by node name. Any program can reply, so callers must
 * validate them.
 */
async function broadcast(
  app: Celeriac,
  command: string,
  args: Record<string, unknown> = {},
): Promise<Map<string, unknown>> {
  const replies = await app.control.broadcast(command, args, { reply: true, timeout: INSPECT_TIMEOUT });
  return new Map(replies.flatMap((reply) => Object.entries(reply)));
}

function outcomeOf(
  verb: string,
  { queue, told, unconfirmed, silent }: PauseReport,
): z.output<typeof documents.ActionResult> {
  const missing = [...unconfirmed, ...silent];
  const sentences = [`Queue ${queue} is ${verb}.`];
  if (verb === 'paused' && told.length > 0)
    sentences.push(`${told.join(', ')} may still run prefetched tasks, and will consume again after a restart.`);
  if (missing.length > 0) sentences.push(`No confirmation from ${missing.join(', ')}.`);
  return { message: sentences.join(' ') };
}

function isLimit(entry: [string, unknown]): entry is [string, LimitStats] {
  const [, figures] = entry;
  return isObjectNotArray(figures) && isObjectNotArray(figures['running']) && isObjectNotArray(figures['waiting']);
}

/**
 * Merges the workers' reports about one concurrency or rate limit. Workers that consume the same queues report the same
 * waiting tasks, so each count is the maximum over the workers instead of the sum.
 */
function limitOf(name: string, reports: readonly LimitStats[]): z.output<typeof documents.Limit> {
  const keys = [
    ...new Set(reports.flatMap(({ running, waiting }) => [...Object.keys(running), ...Object.keys(waiting)])),
  ];
  const maxCount = (part: 'running' | 'waiting', key: string): number =>
    Math.max(...reports.map((report) => Number(report[part][key]) || 0));
  return {
    name,
    concurrency: reports[0]?.concurrency ?? null,
    rate: reports[0]?.rate ?? null,
    keys: keys
      .map((key) => ({ key, running: maxCount('running', key), waiting: maxCount('waiting', key) }))
      .sort((a, b) => b.waiting - a.waiting),
  };
}

function workerOf(name: string, stats: unknown, queues: unknown, active: unknown): z.output<typeof documents.Worker> {
  const { pool, uptime, total } = fieldsOf(stats);
  return {
    name,
    pool: textOrNull(fieldsOf(pool)['implementation']),
    concurrency: numberOrNull(fieldsOf(pool)['max-concurrency']),
    uptime: numberOrNull(uptime),
    accepted: Object.values(fieldsOf(total)).reduce<number>((sum, count) => sum + (numberOrNull(count) ?? 0), 0),
    queues: itemsOf(queues)
      .map((queue) => String(queue['name']))
      .filter((queue) => backlogOwner(queue) === null),
    active: itemsOf(active)
      .slice(0, 100)
      .map((task) => ({
        id: String(task['id']),
        name: String(task['name']),
        started: numberOrNull(task['time_start']),
      })),
  };
}

const fieldsOf = (value: unknown): Readonly<Record<string, unknown>> => (isObjectNotArray(value) ? value : {});
const itemsOf = (value: unknown): Readonly<Record<string, unknown>>[] =>
  Array.isArray(value) ? value.map(fieldsOf) : [];
const numberOrNull = (value: unknown): number | null =>
  typeof value === 'number' && Number.isFinite(value) ? value : null;
