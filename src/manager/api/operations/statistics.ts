/** The routes that summarize past tasks: by error, by minute, by task name and by queue. */
import { z } from 'zod';
import type { Celeriac } from '../../../app/app.ts';
import type { TaskFilter } from '../../../features/history/query.ts';
import { PERIODS, QUEUE_PERIODS } from '../../../features/history/statistics/periods.ts';
import { SORT_KEYS } from '../../../features/history/statistics/task-statistics.ts';
import { coverageOfStatistics, coverageOfTasks, gapsSince, RATES_MISSING } from '../coverage.ts';
import * as documents from '../documents.ts';
import type { Source } from '../to-document.ts';
import { Filter, filterOf, text } from './history-filter.ts';
import { operation } from './operation.ts';

const MAX_GROUPS = 100;
const MAX_NAMES_OF_GROUP = 5;

const limit = (byDefault: number, max: number) => z.coerce.number().int().min(1).max(max).default(byDefault);

export const STATISTICS_OPERATIONS = [
  operation({
    id: 'listErrorGroups',
    path: '/history/error-groups',
    summary: 'Group failed tasks by the type and origin of their error; the 100 largest groups',
    input: Filter,
    output: documents.ErrorGroupList,
    async handle({ app, input }) {
      const filter = filterOf(input);
      const groups = await app.history.failureGroups(filter);
      return {
        groups: groups.slice(0, MAX_GROUPS).map(({ names, ...group }) => ({
          ...group,
          names: names.slice(0, MAX_NAMES_OF_GROUP),
          nameCount: names.length,
        })),
        total: groups.length,
        coverage: await coverageOfFailures(app, filter),
      };
    },
  }),
  operation({
    id: 'countPastTasks',
    path: '/history/counts',
    summary: 'Count tasks by the minute, and list the gaps in the recording',
    input: z.strictObject({ minutes: limit(60, 1440) }),
    output: documents.CountsDocument,
    async handle({ app, input }) {
      const [minutes, recording] = await Promise.all([app.history.counts(input.minutes), app.history.coverage()]);
      const fromMs = minutes[0]?.atMs ?? 0;
      const wait = minutes.reduce((sum, { withoutWait }) => sum + withoutWait, 0);
      return {
        ...recording,
        minutes,
        gaps: gapsSince(recording.gaps, fromMs),
        coverage: await coverageOfStatistics(app, { fromMs, needsEvents: true }, { wait }),
      };
    },
  }),
  operation({
    id: 'suggestFilters',
    path: '/history/suggestions',
    summary: 'List the task names, queues and workers in the history',
    input: z.strictObject({ search: text.describe('Text to find in the values'), limit: limit(200, 1000) }),
    output: documents.Suggestions,
    handle: ({ app, input }) => app.history.suggestions(input),
  }),
  operation({
    id: 'getTaskStatistics',
    path: '/statistics/tasks',
    summary: 'Get counts, failure rates and run times by task name or queue, for a period and the one before',
    input: z.strictObject({
      period: z.enum(PERIODS).default('24h'),
      by: z.enum(['name', 'queue']).default('name'),
      search: text.describe('Text to find in the names'),
      name: text.describe('Only the row with exactly this name. It then has `steps`'),
      sort: z.enum(SORT_KEYS).default('count').describe('trend: p95 divided by the p95 of the period before'),
      order: z.enum(['asc', 'desc']).optional().describe('By default asc for name, otherwise desc'),
      limit: limit(100, 1000),
    }),
    output: documents.TaskStatistics,
    async handle({ app, input }) {
      const found = await app.history.taskStatistics(input);
      const unknowns = { [input.by]: found.unattributed, wait: found.withoutWait, 'rare-names': found.overflow };
      const coverage = await coverageOfStatistics(app, { fromMs: found.previousFromMs, needsEvents: true }, unknowns);
      return { ...found, period: input.period, step: found.stepMs / 1000, coverage };
    },
  }),
  operation({
    id: 'getQueueStatistics',
    path: '/statistics/queues',
    summary: 'Get the depth of each queue over time, its rates in and out, and the time until it is empty',
    input: z.strictObject({ period: z.enum(QUEUE_PERIODS).default('1h'), queue: text, limit: limit(50, 500) }),
    output: documents.QueueStatistics,
    async handle({ app, input }) {
      const found = await app.history.queueStatistics(input);
      const coverage = await coverageOfStatistics(app, { fromMs: found.fromMs, needsEvents: false }, {});
      const lacksRates = found.queues.some(({ rates }) => rates.source === 'unknown');
      const missing = lacksRates ? [...coverage.missing, RATES_MISSING] : coverage.missing;
      return { ...found, period: input.period, step: found.stepMs / 1000, coverage: { ...coverage, missing } };
    },
  }),
];

async function coverageOfFailures(app: Celeriac, filter: TaskFilter): Promise<Source<typeof documents.Coverage>> {
  const page = filter.queue === undefined ? null : await app.history.list({ ...filter, state: 'FAILURE', limit: 1 });
  return coverageOfTasks(app, { ...filter, state: 'FAILURE' }, { queue: page?.withoutQueue ?? 0 });
}
