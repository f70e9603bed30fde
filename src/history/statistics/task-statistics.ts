/** Answers how often the tasks of each name or queue ran, failed and how long they took, in a period and the one before. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { HistoryKeys } from '../keys.ts';
import { ACCURACY, quantile } from './histogram.ts';
import { resolutionOf, TASK_RESOLUTIONS, type Period } from './periods.ts';
import { RUNS_BY_NAME, RUNS_BY_QUEUE, UNKNOWN, type Runs } from './runs.ts';
import { bucketAt, readBuckets, rowOf } from './table.ts';

export const SORT_KEYS = ['count', 'failed', 'failure_rate', 'p50', 'p95', 'wait', 'trend', 'name'] as const;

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

export interface Figures {
  /** The sum of `succeeded` and `failed`. */
  readonly count: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly retried: number;
  readonly failureRate: number | null;
  /** Median run time of the successful tasks, in seconds. */
  readonly p50: number | null;
  readonly p95: number | null;
  /** Mean seconds from sending to the start, of the tasks for which that is known. */
  readonly wait: number | null;
}

export interface TaskStatisticsRow extends Figures {
  readonly name: string;
  /** The figures of the period before, or null if nothing was counted then. */
  readonly previous: Figures | null;
  /** One point per step. The last step is not complete. */
  readonly series: { readonly count: number[]; readonly failed: number[]; readonly p95: (number | null)[] };
}

export interface TaskStatistics {
  /** Start of the period, in Unix milliseconds. It is rounded down to a step. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly previousFromMs: number;
  readonly stepMs: number;
  /** The largest relative error of `p50` and `p95`. */
  readonly accuracy: number;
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

export async function readTaskStatistics(
  redis: RedisPort,
  keys: HistoryKeys,
  { period = '24h', by = 'name', search = '', sort = 'count', order, limit = 100 }: TaskStatisticsQuery,
  nowMs = Date.now(),
): Promise<TaskStatistics> {
  const [table, resolution] = [by === 'name' ? RUNS_BY_NAME : RUNS_BY_QUEUE, resolutionOf(TASK_RESOLUTIONS, period)];
  const { steps, stepMs } = resolution;
  const first = bucketAt(nowMs, resolution) - steps;
  const read = (from: number, count: number) => readBuckets(redis, keys, table, resolution, { first: from, count });

  const [current, previous] = [new Map<string, Runs>(), new Map<string, Runs>()];
  const [all, rest] = [table.empty(), table.empty()];
  for await (const bucket of read(first, steps + 1)) {
    for (const [name, runs] of bucket?.rows ?? []) table.add(rowOf(table, current, name), runs);
    if (bucket !== null) table.add(rest, bucket.rest);
  }
  for (const runs of [rest, ...current.values()]) table.add(all, runs);
  for await (const bucket of read(first - steps, steps))
    for (const [name, runs] of bucket?.rows ?? []) table.add(rowOf(table, previous, name), runs);

  // A name that ran only in the period before is listed too, because its absence can be the incident.
  const matching = [...new Set([...current.keys(), ...previous.keys()])]
    .filter((name) => name !== UNKNOWN && name.toLowerCase().includes(search.toLowerCase()))
    .map((name): TaskStatisticsRow => {
      const before = previous.get(name);
      return {
        name,
        ...figuresOf(current.get(name) ?? table.empty()),
        previous: before === undefined ? null : figuresOf(before),
        series: { count: [], failed: [], p95: [] },
      };
    });
  const rows = matching.sort(comparatorOf(sort, order ?? (sort === 'name' ? 'asc' : 'desc'))).slice(0, limit);

  // Reading the buckets again costs less than keeping the series of all names until the rows are chosen.
  for await (const bucket of read(first, rows.length === 0 ? 0 : steps + 1)) {
    for (const { name, series } of rows) {
      const runs = bucket?.rows.get(name) ?? table.empty();
      series.count.push(finished(runs));
      series.failed.push(runs.failed);
      series.p95.push(quantile(runs.runtimes, 0.95));
    }
  }
  return {
    ...{ fromMs: first * stepMs, toMs: nowMs, previousFromMs: (first - steps) * stepMs, stepMs, accuracy: ACCURACY },
    ...{ rows, total: matching.length, all: figuresOf(all) },
    unattributed: finished(current.get(UNKNOWN) ?? table.empty()),
    overflow: finished(rest),
    withoutWait: Math.max(0, all.started - all.waited),
  };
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

function comparatorOf(
  sort: (typeof SORT_KEYS)[number],
  order: 'asc' | 'desc',
): (a: TaskStatisticsRow, b: TaskStatisticsRow) => number {
  const sign = order === 'asc' ? 1 : -1;
  const byName = (a: TaskStatisticsRow, b: TaskStatisticsRow): number => (a.name < b.name ? -1 : 1);
  if (sort === 'name') return (a, b) => sign * byName(a, b);
  const valueOf = (row: TaskStatisticsRow): number | null => {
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
