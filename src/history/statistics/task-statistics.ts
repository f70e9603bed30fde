/** Answers how often the tasks of each name or queue ran, failed and how long they took, in a period and the one before. */
import type { RedisPort } from '../../redis/base/port.ts';
import { SingleFlight } from '../../util/async/single-flight.ts';
import type { HistoryKeys } from '../keys.ts';
import { ACCURACY, quantile } from './histogram.ts';
import { resolutionOf, TASK_RESOLUTIONS, type Period, type Resolution } from './periods.ts';
import { RUNS_BY_NAME, RUNS_BY_QUEUE, UNKNOWN, type Runs } from './runs.ts';
import { bucketAt, readBuckets, rowOf, type Bucket, type Table } from './table.ts';

export const SORT_KEYS = ['count', 'failed', 'failure_rate', 'p50', 'p95', 'wait', 'trend', 'name'] as const;

/** Selects the period, the grouping and the order of `TaskStatistics`. */
export interface TaskStatisticsQuery {
  /** @defaultValue `24h` */
  readonly period?: Period | undefined;
  /** Whether a row is a task name or a queue. @defaultValue `name` */
  readonly by?: 'name' | 'queue' | undefined;
  /** A substring to find in the names of the rows. Case-insensitive. */
  readonly search?: string | undefined;
  /** `trend` is p95 divided by the p95 of the period before. Unknown values come last. @defaultValue `count` */
  readonly sort?: (typeof SORT_KEYS)[number] | undefined;
  /** @defaultValue `asc` for `name`, otherwise `desc` */
  readonly order?: 'asc' | 'desc' | undefined;
  /** Maximum number of rows. @defaultValue 100 */
  readonly limit?: number | undefined;
}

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
  /** Median run time of the successful tasks, in seconds. */
  readonly p50: number | null;
  /** The run time in seconds that 95% of the successful tasks did not exceed. */
  readonly p95: number | null;
  /** Mean seconds from sending to the start, of the tasks for which that is known. */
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

/** The runs of a period and of the one before, by name. */
interface Totals {
  readonly current: ReadonlyMap<string, Runs>;
  readonly previous: ReadonlyMap<string, Runs>;
  readonly all: Runs;
  /** The runs that had no room for their names. */
  readonly rest: Runs;
}

/** The buckets of one period. The last of them is the current one. */
interface Window {
  readonly table: Table<Runs>;
  readonly resolution: Resolution;
  readonly first: number;
}

type Series = TaskStatisticsRow['series'];
type Summary = Omit<TaskStatisticsRow, 'series'>;

/** With 10,000 names, decoding the buckets takes seconds, so concurrent queries share that work. */
export class TaskStatisticsReader {
  readonly #redis: RedisPort;
  readonly #keys: HistoryKeys;
  readonly #totals = new SingleFlight<Totals>();
  readonly #series = new SingleFlight<ReadonlyMap<string, Series>>();

  constructor(redis: RedisPort, keys: HistoryKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  async read(query: TaskStatisticsQuery): Promise<TaskStatistics> {
    const { period = '24h', by = 'name', search = '', sort = 'count', order, limit = 100 } = query;
    const [table, resolution] = [by === 'name' ? RUNS_BY_NAME : RUNS_BY_QUEUE, resolutionOf(TASK_RESOLUTIONS, period)];
    const [{ steps, stepMs }, nowMs] = [resolution, Date.now()];
    const first = bucketAt(nowMs, resolution) - steps;
    const [window, key] = [{ table, resolution, first }, `${table.name}:${period}:${first}`];
    const { current, previous, all, rest } = await this.#totals.run(key, () => this.#readTotals(window));

    // A name that ran only in the period before is listed too, because its absence can be the incident.
    const matching = [...new Set([...current.keys(), ...previous.keys()])]
      .filter((name) => name !== UNKNOWN && name.toLowerCase().includes(search.toLowerCase()))
      .map((name): Summary => {
        const before = previous.get(name);
        return {
          name,
          ...figuresOf(current.get(name) ?? table.empty()),
          previous: before === undefined ? null : figuresOf(before),
        };
      });
    const chosen = matching.sort(comparatorOf(sort, order ?? (sort === 'name' ? 'asc' : 'desc'))).slice(0, limit);
    const names = chosen.map(({ name }) => name);
    const series = await this.#series.run(key + JSON.stringify(names), () => this.#readSeries(window, names));
    return {
      ...{ fromMs: first * stepMs, toMs: nowMs, previousFromMs: (first - steps) * stepMs, stepMs, accuracy: ACCURACY },
      rows: chosen.map((row) => ({ ...row, series: structuredClone(series.get(row.name) as Series) })),
      total: matching.length,
      all: figuresOf(all),
      unattributed: finished(current.get(UNKNOWN) ?? table.empty()),
      overflow: finished(rest),
      withoutWait: Math.max(0, all.started - all.waited),
    };
  }

  async #readTotals(window: Window): Promise<Totals> {
    const { table, resolution, first } = window;
    const [current, previous] = [new Map<string, Runs>(), new Map<string, Runs>()];
    const [all, rest] = [table.empty(), table.empty()];
    for await (const bucket of this.#buckets(window, first, resolution.steps + 1)) {
      for (const [name, runs] of bucket?.rows ?? []) table.add(rowOf(table, current, name), runs);
      if (bucket !== null) table.add(rest, bucket.rest);
    }
    for (const runs of [rest, ...current.values()]) table.add(all, runs);
    for await (const bucket of this.#buckets(window, first - resolution.steps, resolution.steps))
      for (const [name, runs] of bucket?.rows ?? []) table.add(rowOf(table, previous, name), runs);
    return { current, previous, all, rest };
  }

  /** Reading the buckets again costs less than keeping the series of all names until the rows are chosen. */
  async #readSeries(window: Window, names: readonly string[]): Promise<Map<string, Series>> {
    const { table, resolution, first } = window;
    const byName = new Map<string, Series>(names.map((name) => [name, { count: [], failed: [], p95: [] }]));
    for await (const bucket of this.#buckets(window, first, names.length === 0 ? 0 : resolution.steps + 1)) {
      for (const [name, series] of byName) {
        const runs = bucket?.rows.get(name) ?? table.empty();
        series.count.push(finished(runs));
        series.failed.push(runs.failed);
        series.p95.push(quantile(runs.runtimes, 0.95));
      }
    }
    return byName;
  }

  #buckets({ table, resolution }: Window, first: number, count: number): AsyncGenerator<Bucket<Runs> | null> {
    return readBuckets(this.#redis, this.#keys, table, resolution, { first, count });
  }
}

const finished = ({ succeeded, failed }: Runs): number => succeeded + failed;

function figuresOf(runs: Runs): Figures {
  const { succeeded, failed, retried, waited, waitMs, runtimes } = runs;
  const count = finished(runs);
  return {
    ...{ count, succeeded, failed, retried },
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
  const valueOf = (row: Summary): number | null => {
    if (sort !== 'trend') return row[sort === 'failure_rate' ? 'failureRate' : sort];
    const before = row.previous?.p95 ?? null;
    return row.p95 === null || before === null ? null : row.p95 / before;
  };
  return (a, b) => {
    const [left, right] = [valueOf(a), valueOf(b)];
    if (left === right) return (sort === 'trend' ? (b.p95 ?? -1) - (a.p95 ?? -1) : 0) || byName(a, b);
    return left === null ? 1 : right === null ? -1 : sign * (left - right);
  };
}
