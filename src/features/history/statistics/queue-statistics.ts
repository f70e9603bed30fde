/** Answers how deep each queue was over a period, how fast it fills and drains now, and when it will be empty. */
import type { RedisPort } from '../../../redis/base/port.ts';
import type { HistoryKeys } from '../keys.ts';
import { FLOW, ratesOf, type Flow, type Rates } from './flow.ts';
import { QUEUE_RESOLUTIONS, resolutionOf, type QueuePeriod } from './periods.ts';
import { bucketAt, decodeBucket, readBuckets, rowOf } from './table.ts';
import { checkFilter } from '../../../util/values/filter.ts';

/** Selects the period and the queues of `QueueStatistics`. */
export interface QueueStatisticsQuery {
  /** The period of the series. @defaultValue `1h` */
  readonly period?: QueuePeriod | undefined;
  /** Returns only this queue. */
  readonly queue?: string | undefined;
  /** Maximum number of queues. @defaultValue 50 */
  readonly limit?: number | undefined;
}

/** Whether one queue grows or shrinks, and how fast. */
export interface QueueTrend {
  /** The name of the queue, as in the option `-Q`. */
  readonly name: string;
  /** The number of queued and limited tasks at the last sample. Null if there is no recent sample. */
  readonly depth: number | null;
  /** The recent change of the depth, per second. */
  readonly growth: number | null;
  /** The recent rates at which tasks enter and leave the queue. */
  readonly rates: Rates;
  /** An estimate that assumes a constant `growth`. It is 0 for an empty queue, and null unless the queue shrinks. */
  readonly secondsUntilEmpty: number | null;
  /** One point per step, or null if it is not known. The depth is the highest sample of the step. */
  readonly series: Readonly<Record<'depth' | 'in' | 'out', (number | null)[]>>;
}

/** The depth and throughput of the queues over a period. */
export interface QueueStatistics {
  /** Start of the period, in Unix milliseconds. It is rounded down to a step. */
  readonly fromMs: number;
  /** End of the period, which is the time of the query, in Unix milliseconds. */
  readonly toMs: number;
  /** The time between two points of a series, in milliseconds. */
  readonly stepMs: number;
  /** The deepest queue comes first. */
  readonly queues: readonly QueueTrend[];
  /** The number of queues, regardless of `limit`. */
  readonly total: number;
}

/** The current rates are those of this many buckets of the finest resolution, which is 30 to 40 seconds. */
const RECENT_BUCKETS = 4;

export async function readQueueStatistics(
  redis: RedisPort,
  keys: HistoryKeys,
  query: QueueStatisticsQuery,
  nowMs = Date.now(),
): Promise<QueueStatistics> {
  checkFilter('queueStatistics', query, { period: 'option', queue: 'one', limit: 'option' });
  const { period = '1h', queue, limit = 50 } = query;
  const readLast = async (of: QueuePeriod, count: number): Promise<[at: number, name: string, flow: Flow][]> => {
    const first = bucketAt(nowMs, QUEUE_RESOLUTIONS[of]) - count + 1;
    const found: [number, string, Flow][] = [];
    let at = 0;
    for await (const bytes of readBuckets(redis, keys, FLOW, QUEUE_RESOLUTIONS[of], { first, count })) {
      for (const [name, flow] of decodeBucket(FLOW, bytes).rows)
        if ((queue ?? name) === name) found.push([at, name, flow]);
      at += 1;
    }
    return found;
  };
  const { steps, stepMs } = resolutionOf(QUEUE_RESOLUTIONS, period);
  const [latest, points] = await Promise.all([readLast('15m', RECENT_BUCKETS), readLast(period, steps + 1)]);
  const [recent, whole] = [sumsOf(latest), sumsOf(points)];
  const names = [...whole.keys()].sort(
    (a, b) =>
      (recent.get(b)?.depth ?? -1) - (recent.get(a)?.depth ?? -1) ||
      (whole.get(b)?.maxDepth ?? 0) - (whole.get(a)?.maxDepth ?? 0) ||
      (a < b ? -1 : 1),
  );
  const trends = new Map(names.slice(0, limit).map((name) => [name, trendOf(name, recent.get(name), steps + 1)]));
  for (const [at, name, flow] of points) {
    const series = trends.get(name)?.series;
    if (series === undefined) continue;
    const { rates } = ratesOf(flow, 0.5);
    [series.depth[at], series.in[at], series.out[at]] = [flow.maxDepth, rates.in, rates.out];
  }
  const fromMs = (bucketAt(nowMs, QUEUE_RESOLUTIONS[period]) - steps) * stepMs;
  return { fromMs, toMs: nowMs, stepMs, queues: [...trends.values()], total: names.length };
}

function sumsOf(points: readonly [at: number, name: string, flow: Flow][]): Map<string, Flow> {
  const sums = new Map<string, Flow>();
  for (const [, name, flow] of points) FLOW.add(rowOf(FLOW, sums, name), flow);
  return sums;
}

/** Returns the current figures of a queue, with series of unknown points. */
function trendOf(name: string, recent: Flow | undefined, length: number): QueueTrend {
  const { rates, growth } = ratesOf(recent ?? FLOW.empty(), 0);
  const depth = recent?.depth ?? null;
  const shrinks = depth !== null && growth !== null && growth < 0;
  const unknown = (): (number | null)[] => Array.from({ length }, () => null);
  return {
    ...{ name, depth, growth, rates },
    secondsUntilEmpty: depth === 0 ? 0 : shrinks ? depth / -growth : null,
    series: { depth: unknown(), in: unknown(), out: unknown() },
  };
}
