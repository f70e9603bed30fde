/** The `/cluster` routes that show and change the limits across all workers. */
import { z } from 'zod';
import { brokerSettings } from '../../../broker/base/settings.ts';
import { readMembers } from '../../../broker/places/members.ts';
import type { Celeriac } from '../../../app/app.ts';
import { keyMaskOf } from '../../../operations/base/secret-keys.ts';
import { InputError } from '../../../errors.ts';
import { permitHolders } from '../../../features/admission/limits/holders.ts';
import { inspectLimits, MAX_KEYS, type LimitStats } from '../../../features/admission/limits/inspect-limits.ts';
import { isPartOf, type KeyMask } from '../../../features/admission/limits/limit-config.ts';
import { parseLimitConfig } from '../../../features/admission/limits/options.ts';
import { isObjectNotArray, objectOrEmpty } from '../../../util/values/objects.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import * as documents from '../documents.ts';
import type { Source } from '../to-document.ts';
import { action, NoInput, operation } from './operation.ts';
import { broadcast, type Fields } from './replies.ts';

const MAX_HOLDERS = 1000;

const rate = z.union([z.string().max(100), z.int(), z.null()]);
const LimitChange = z.strictObject({
  concurrency: z.int().nullable().optional().describe('Null for no limit; by default unchanged'),
  rate: rate.optional().describe('Such as "10/m", or null for no limit; by default unchanged'),
  what: z.enum(['concurrency', 'rate', 'reset']).optional().describe('Instead of concurrency and rate'),
  value: rate.default(null).describe('With what: 5, "10/m", or null for no limit'),
});

export const LIMIT_OPERATIONS = [
  operation({
    id: 'listLimits',
    path: '/cluster/limits',
    summary: 'List the limits across all workers, with the running and waiting tasks per key',
    input: NoInput,
    output: documents.LimitList,
    async handle({ app }) {
      // Only the workers know which limits are still in their code. But each counts only its own queues.
      const reports = [...(await broadcast(app, 'limits')).values()].flatMap((each) =>
        Object.entries(objectOrEmpty(each)),
      );
      const names = new Set(reports.filter(([, report]) => 'running' in objectOrEmpty(report)).map(([name]) => name));
      const { keys } = brokerSettings(app.config, 'read');
      const queues = new Set((await readMembers(app.broker, keys)).flatMap((member) => member.queues));
      const mask = keyMaskOf(app.config, app.registry);
      const limits = Object.entries(await inspectLimits(app.broker, keys, [...queues], () => false))
        .filter(([name]) => names.has(name))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([name, stats]) => limitOf(name, stats, mask));
      return { limits, isTruncated: limits.flatMap((limit) => limit.keys).length >= MAX_KEYS };
    },
  }),
  operation({
    id: 'listPermitHolders',
    path: '/cluster/limits/{id}/holders',
    summary: `List the tasks that have the permits of a limit, at most ${MAX_HOLDERS}`,
    input: z.strictObject({
      key: z.string().max(1000).optional().describe('A key from /cluster/limits; by default all'),
      state: z.enum(['running', 'reserved']).optional(),
    }),
    output: documents.PermitHolderList,
    docs: { id: 'The name of a limit', responses: { 404: null } },
    async handle({ app, id: name, input: { key, state } }) {
      const { keys } = brokerSettings(app.config, 'read');
      const [all, past] = await Promise.all([permitHolders(app.broker, keys), app.history.past()]);
      const choice = { name, key, mask: keyMaskOf(app.config, app.registry) };
      const matching = [...all]
        .flatMap(([limitKey, holders]) => (isPartOf(limitKey, choice) ? holders : []))
        .filter((holder) => state === undefined || holder.state === state);
      const holders = matching.slice(0, MAX_HOLDERS).map(({ taskId, state: permit }) => {
        const task = taskId === null ? undefined : past.task(taskId);
        return { id: taskId, name: task?.name ?? null, state: permit, worker: task?.worker ?? null };
      });
      return { holders, total: matching.length };
    },
  }),
  action({
    id: 'changeLimit',
    path: '/cluster/limits/{id}',
    summary: 'Change a limit across all workers, or reset it to the value in the code',
    input: LimitChange,
    async handle({ app, id, input }) {
      const done: string[] = [];
      for (const change of changesOf(input)) done.push(await changeLimit(app, id, change));
      return done.length === 0 ? 'Nothing was changed.' : `Changed ${done.join('; ')}.`;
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

function limitOf(
  name: string,
  { concurrency, rate: perTime, running, reserved = {}, waiting, postponed_until: ends = {} }: LimitStats,
  mask: KeyMask,
): Source<typeof documents.Limit> {
  const countIn = (counts: LimitStats['running'], key: string): number => Number(counts[key]) || 0;
  const keys = Object.keys({ ...running, ...reserved, ...waiting, ...ends }).map((key) => ({
    key: mask(name, key),
    running: countIn(running, key),
    reserved: countIn(reserved, key),
    waiting: countIn(waiting, key),
    ...(Object.hasOwn(ends, key) && { postponedUntil: String(ends[key]) }),
  }));
  return { name, concurrency, rate: perTime, keys: keys.sort((a, b) => b.waiting - a.waiting) };
}
