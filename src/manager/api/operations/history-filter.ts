/** The filter that the routes of the history share. */
import { z } from 'zod';
import { parseQuantity } from '../../../config/env-values.ts';
import { InputError } from '../../../errors.ts';
import type { TaskFilter } from '../../../features/history/query.ts';
import { HISTORY_STATES } from '../../../features/history/record.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';

export const text = z.string().min(1).max(1000).optional();
export const Filter = z.strictObject({
  state: text.describe(`In any letter case: ${HISTORY_STATES.join(', ')}, or FINISHED for SUCCESS and FAILURE`),
  step: text.describe(
    'Tasks for which an event has reported this state, whatever their state is now. name, queue, worker, since and until then apply to that step',
  ),
  name: text.describe('The name of a task; * stands for any text'),
  queue: text,
  worker: text,
  since: text.describe('A time in ISO 8601, or an age such as 1h'),
  until: text.describe('Same format as since'),
  search: text.describe('Text to find in the id, name, arguments, result or error'),
  error: text.describe('Failed tasks with this error, in which # stands for each number and id'),
  group: z
    .string()
    .min(1)
    .max(2000)
    .optional()
    .describe('Ids of groups from /history/error-groups, with commas between them'),
  min_runtime: z
    .preprocess(
      (given) => (typeof given === 'string' && given.trim() !== '' ? Number(given) : given),
      z.number().min(0),
    )
    .optional()
    .describe('Successful tasks that ran for at least this many seconds'),
  retried: z.union([z.boolean(), z.stringbool()]).optional().describe('Tasks that were retried, or were not'),
  lacks: z.enum(['name', 'queue', 'wait']).optional().describe('Tasks of which this is not known'),
});

export function filterOf({ since, until, min_runtime: minRuntime, ...rest }: z.output<typeof Filter>): TaskFilter {
  return { ...rest, minRuntime, since: parseTime('since', since), until: parseTime('until', until) };
}

function parseTime(path: string, given: string | undefined): Date | undefined {
  if (given === undefined) return undefined;
  const age = parseQuantity(given, 'seconds');
  // In a query string, an unescaped `+` is decoded as a space, so `12:00+01:00` arrives as `12:00 01:00`. Put the `+`
  // back.
  const atMs =
    age === undefined ? parseIso8601(given.replace(/ (?=\d\d:\d\d$)/u, '+'))?.epochMs : Date.now() - age * 1000;
  if (atMs !== undefined) return new Date(atMs);
  const message = 'must be a time in ISO 8601, or an age such as 1h';
  throw new InputError(`${path} ${message}`, [{ path, message }]);
}
