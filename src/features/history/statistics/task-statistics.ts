/** Answers how often the tasks of each name or queue ran, failed and how long they took, in a period and the one before. */
import type { RedisPort } from '../../../redis/base/port.ts';
import { SingleFlight } from '../../../util/async/single-flight.ts';
import type { HistoryKeys } from '../keys.ts';
import { ACCURACY, quantile } from './histogram.ts';
import { resolutionOf, TASK_RESOLUTIONS, type Period, type Resolution } from './periods.ts';
import { RUNS_BY_NAME, RUNS_BY_QUEUE, UNKNOWN, type Runs } from './runs.ts';
import { bucketAt, readBuckets, type Table } from './table.ts';
import { Totals } from './totals.ts';
import { checkFilter, type FilterFields } from '../../../util/values/filter.ts';

export const SORT_KEYS = ['count', 'failed', 'failure_rate', 'p50', 'p95', 'wait', 'trend', 'name'] as const;

/** Selects the period, the grouping and the order of `TaskStatistics`. */
export interface TaskStatisticsQuery {
  /** @defaultValue `24h` */
  readonly period?: Period | undefined;
  /** Whether a row is a task name or a queue. @defaultValue `name` */
  readonly by?: 'name' | 'queue' | undefined;
  /** A substring to find in the names of the rows. Case-insensitive. */
  readonly search?: string | undefined;
  /** Selects only the row with exactly this name, and adds its `steps`. */
  readonly name?: string | undefined;
  /** `trend` is p95 divided by the p95 of the period before. Unknown values come last. @defaultValue `count` */
  readonly sort?: (typeof SORT_KEYS)[number] | undefined;
  /** @defaultValue `asc` for `name`, otherwise `desc` */
  readonly order?: 'asc' | 'desc' | undefined;
  /** Maximum number of rows. @defaultValue 100 */
  readonly limit?: number | undefined;
}

const FIELDS: FilterFields<TaskStatisticsQuery> = {
  period: 'option',
  by: ['name', 'queue'],
  search: 'one',
  name: 'one',
  sort: 'option',
  order: 'option',
  limit: 'option',
};

/** The counts and times of a set of tasks over a period. */
export interface Figures {
  /** The sum of `succeeded` and `failed`. */
  readonly count: number;
  /** Number of tasks that returned a result. */
  readonly succeeded: number;
  /** Number of tasks that failed and were not retried. */
  readonly failed: number;
  /** Number of attempts that ended in a retry. */
  readonly retried: number;
  /** `failed` divided by `count`, or null if no task has finished. */
  readonly failureRate: number | null;
  /** Median run time of the successful tasks, in seconds. Null if none succeeded. */
  readonly p50: number | null;
  /** The run time in seconds that 95% of the successful tasks did not exceed. Null if none succeeded. */
  readonly p95: number | null;
  /**
   * Mean seconds from sending, or from the ETA, to the start, of the tasks for which that is known. Null without any.
   */
  readonly wait: number | null;
}

/** The figures of one task name or queue. */
export interface TaskStatisticsRow extends Figures {
  /** The task name or the queue, depending on the query's `by`. */
  readonly name: string;
  /** The figures of the period before, or null if nothing was counted then. */
  readonly previous: Figures | null;
  /** One point per step. The last step is not complete. */
  readonly series: { readonly count: number[]; readonly failed: number[]; readonly p95: (number | null)[] };
  /** All figures of each point of `series`. Set only if the query has a `name`. */
  readonly steps?: readonly Figures[];
}

/** Counts, failure rates and run times over a period, by task name or by queue. */
export interface TaskStatistics {
  /** Start of the period, in Unix milliseconds. It is rounded down to a step. */
  readonly fromMs: number;
  /** End of the period, which is the time of the query, in Unix milliseconds. */
  readonly toMs: number;
  /** Start of the period before, with which each row is compared, in Unix milliseconds. */
  readonly previousFromMs: number;
  /** The time between two points of a series, in milliseconds. */
  readonly stepMs: number;
  /** The largest relative error of `p50` and `p95`. */
  readonly accuracy: number;
  /** One row per task name or queue, in the order that the query asked for. */
  readonly rows: readonly TaskStatisticsRow[];
  /** The number of rows that match, regardless of `limit`. */
  readonly total: number;
  /** The figures of all tasks, including those without a row. */
  readonly all: Figures;
  /** The number of finished tasks whose name or queue no event has reported. They have no row. */
  readonly unattributed: number;
  /** The number of finished tasks that are missing from their rows, because there were too many names to store. */
  readonly overflow: number;
  /** The number of starts whose wait is not known. */
  readonly withoutWait: number;
}

interface Summary {
  readonly name: string;
  readonly figures: Figures;
  readonly previous: Figures | null;
}

/** Concurrent queries share the work of decoding the buckets, which grows with the number of names. */
export class TaskStatisticsReader {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #totals = new SingleFlight<Totals>();

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  async read(query: TaskStatisticsQuery): Promise<TaskStatistics> {
    checkFilter('taskStatistics', query, FIELDS);
    const { period = '24h', by = 'name', name: only, search = '', sort = 'count', order, limit = 100 } = query;
    const [table, resolution] = [by === 'name' ? RUNS_BY_NAME : RUNS_BY_QUEUE, resolutionOf(TASK_RESOLUTIONS, period)];
    const [{ steps, stepMs }, nowMs] = [resolution, Date.now()];
    const first = bucketAt(nowMs, resolution) - steps;
    const totals = await this.#totals.run(JSON.stringify([table.name, period, first, only]), () =>
      this.#readTotals(table, resolution, first, only),
    );

    const [all, matching, wanted] = [totals.rest, [] as Summary[], search.toLowerCase()];
    let unattributed = 0;
    // A name that ran only in the period before is listed too, because its absence can be the incident.
    for (const { name, current, previous } of totals.rows()) {
      table.add(all, current);
      if (name === UNKNOWN) unattributed = finished(current);
      else if ((only ?? name) === name && name.toLowerCase().includes(wanted))
        matching.push({ name, figures: figuresOf(current), previous: previous && figuresOf(previous) });
    }
    const chosen = matching.sort(comparatorOf(sort, order ?? (sort === 'name' ? 'asc' : 'desc'))).slice(0, limit);
    return {
      ...{ fromMs: first * stepMs, toMs: nowMs, previousFromMs: (first - steps) * stepMs, stepMs, accuracy: ACCURACY },
      rows: chosen.map(({ name, figures, previous }) => ({
        name,
        ...figures,
        previous,
        series: totals.seriesOf(name),
        ...(only !== undefined && { steps: totals.detailed.map(figuresOf) }),
      })),
      total: matching.length,
      all: figuresOf(all),
      unattributed,
      overflow: finished(totals.rest),
      withoutWait: Math.max(0, all.started - all.waited),
    };
  }

  /** @param first - the number of the period's first bucket */
  async #readTotals(table: Table<Runs>, resolution: Resolution, first: number, name?: string): Promise<Totals> {
    const [{ steps }, totals] = [resolution, new Totals(name)];
    const buckets = (from: number, count: number): AsyncGenerator<Buffer | null> =>
      readBuckets(this.#redis, this.#keys, table, resolution, { first: from, count });
    for await (const bytes of buckets(first - steps, steps)) totals.addPrevious(bytes);
    for await (const bytes of buckets(first, steps + 1)) totals.addStep(bytes);
    return totals;
  }
}

const finished = ({ succeeded, failed }: Runs): number => succeeded + failed;

function figuresOf(runs: Runs): Figures {
  const { succeeded, failed, retried, waited, waitMs, runtimes } = runs;
  const count = finished(runs);
  return {
    count,
    succeeded,
    failed,
    retried,
    failureRate: count === 0 ? null : failed / count,
    p50: quantile(runtimes, 0.5),
    p95: quantile(runtimes, 0.95),
    wait: waited === 0 ? null : waitMs / waited / 1000,
  };
}

function comparatorOf(sort: (typeof SORT_KEYS)[number], order: 'asc' | 'desc'): (a: Summary, b: Summary) => number {
  const sign = order === 'asc' ? 1 : -1;
  const byName = (a: Summary, b: Summary): number => (a.name < b.name ? -1 : 1);
  if (sort === 'name') return (a, b) => sign * byName(a, b);
  const valueOf = ({ figures, previous }: Summary): number | null => {
    if (sort !== 'trend') return figures[sort === 'failure_rate' ? 'failureRate' : sort];
    const before = previous?.p95 ?? null;
    return figures.p95 === null || before === null ? null : figures.p95 / before;
  };
  return (a, b) => {
    const [left, right] = [valueOf(a), valueOf(b)];
    if (left === right) return (sort === 'trend' ? (b.figures.p95 ?? -1) - (a.figures.p95 ?? -1) : 0) || byName(a, b);
    return left === null ? 1 : right === null ? -1 : sign * (left - right);
  };
}
