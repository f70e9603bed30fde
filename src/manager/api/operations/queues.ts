/** The `/cluster` routes that manage queues and limits. */
import { z } from 'zod';
import type { Celeriac } from '../../../client/app.ts';
import type { PauseReport } from '../../../client/operations/pausing.ts';
import { InputError } from '../../../errors.ts';
import type { LimitStats } from '../../../limits/inspect-limits.ts';
import { parseLimitConfig } from '../../../tasks/options/limit-options.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import * as documents from '../documents.ts';
import { NoInput, operation, pluralize } from './operation.ts';
import { broadcast, CONFIRM_TIMEOUT, INSPECT_TIMEOUT, type Fields } from './replies.ts';

const rate = z.union([z.string().max(100), z.int(), z.null()]);
const LimitChange = z.strictObject({
  concurrency: z.int().nullable().optional().describe('Null for no limit; by default unchanged'),
  rate: rate.optional().describe('Such as "10/m", or null for no limit; by default unchanged'),
  what: z.enum(['concurrency', 'rate', 'reset']).optional().describe('Instead of concurrency and rate'),
  value: rate.default(null).describe('With what: 5, "10/m", or null for no limit'),
});

export const QUEUE_OPERATIONS = [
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
    input: LimitChange,
    output: documents.ActionResult,
    async handle({ app, id, input }) {
      const done: string[] = [];
      for (const change of changesOf(input)) done.push(await changeLimit(app, id, change));
      return { message: done.length === 0 ? 'Nothing was changed.' : `Changed ${done.join('; ')}.` };
    },
  }),
];

/** Converts a request to the arguments of `limit` commands. Validates all of them before the first is sent. */
function changesOf({ what, value, ...parts }: z.output<typeof LimitChange>): Fields[] {
  const given = Object.entries(parts);
  if (what !== undefined && given.length === 0) return [{ what, value }];
  if (what !== undefined || value !== null) throw new InputError('give either concurrency and rate, or what and value');
  parseLimitConfig('limit', { concurrency: parts.concurrency ?? undefined, rate: parts.rate ?? undefined });
  return given.map(([part, partValue]) => ({ what: part, value: partValue }));
}

/** @returns the worker's description of the change */
async function changeLimit(app: Celeriac, name: string, change: Fields): Promise<string> {
  const replies = [...(await broadcast(app, 'limit', { name, ...change })).values()].filter(isObjectNotArray);
  const done = replies.map(({ ok }) => textOrNull(ok)).find((ok) => ok !== null);
  if (done !== undefined) return done;
  // No worker confirmed the change, so report why. Python workers have no `limit` command and always reply with a
  // KeyError. Skip those replies to find the error from a celeriac worker.
  const reason = replies.map(({ error }) => String(error)).find((error) => !error.includes('KeyError'));
  throw new InputError(reason ?? 'no celeriac worker replied, and only a worker can change a limit');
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
    ...new Set(
      reports.flatMap(({ running, reserved, waiting }) => Object.keys({ ...running, ...reserved, ...waiting })),
    ),
  ];
  const maxCount = (part: 'running' | 'reserved' | 'waiting', key: string): number =>
    Math.max(...reports.map((report) => Number(report[part]?.[key]) || 0));
  return {
    name,
    concurrency: reports[0]?.concurrency ?? null,
    rate: reports[0]?.rate ?? null,
    keys: keys
      .map((key) => ({
        key,
        running: maxCount('running', key),
        reserved: maxCount('reserved', key),
        waiting: maxCount('waiting', key),
      }))
      .sort((a, b) => b.waiting - a.waiting),
  };
}
