/** The table of the depth of each queue, and of the tasks that enter and leave it. */
import { QUEUE_RESOLUTIONS } from './periods.ts';
import type { Table } from './table.ts';

/** The samples of one queue in a span of time. All fields but the two depths are sums over intervals between samples. */
export interface Flow {
  /** The number of queued and limited tasks at the last sample. */
  depth: number;
  maxDepth: number;
  sampledMs: number;
  /** The change of the depth during `sampledMs`. */
  change: number;
  /** The starts that workers reported for this queue during `sampledMs`. */
  started: number;
  /** The part of `sampledMs` during which arrivals could be counted in the queue itself. */
  countedMs: number;
  countedIn: number;
  countedOut: number;
}

/** How fast tasks enter and leave a queue. */
export interface Rates {
  /** Tasks per second, or null if that is not known. */
  readonly in: number | null;
  /** Tasks that leave the queue per second, or null if that is not known. */
  readonly out: number | null;
  /**
   * - `queue`: counted in Redis, which is possible while the queue has a backlog
   * - `events`: derived from the starts that workers report and the change of the depth. These are lower bounds,
   *   because they miss the workers that report no queue
   */
  readonly source: 'queue' | 'events' | 'unknown';
}

const SUMS = ['sampledMs', 'change', 'started', 'countedMs', 'countedIn', 'countedOut'] as const;

function decode(numbers: readonly number[]): Flow {
  const [
    depth = 0,
    maxDepth = 0,
    sampledMs = 0,
    change = 0,
    started = 0,
    countedMs = 0,
    countedIn = 0,
    countedOut = 0,
  ] = numbers;
  return { depth, maxDepth, sampledMs, change, started, countedMs, countedIn, countedOut };
}

export const FLOW: Table<Flow> = {
  name: 'depths',
  resolutions: Object.values(QUEUE_RESOLUTIONS),
  periods: 1,
  share: 0.08,
  empty: () => decode([]),
  add(sum, row) {
    sum.depth = row.depth;
    sum.maxDepth = Math.max(sum.maxDepth, row.maxDepth);
    for (const field of SUMS) sum[field] += row[field];
  },
  weight: ({ maxDepth, started }) => maxDepth + started,
  encode: (row) => [row.depth, row.maxDepth, ...SUMS.map((field) => row[field])],
  decode,
};

/**
 * Counting misses the tasks that pass through the empty list of another priority between two samples. The events are
 * used instead if they report clearly more than was counted. A small excess comes from their delay.
 */
const MAX_EXCESS = { factor: 1.5, tasks: 10 };

/**
 * Returns the rates of a queue, and the growth of its depth per second.
 * @param minCounted - the share of the time for which arrivals must have been counted, to stand for all of it
 */
export function ratesOf(flow: Flow, minCounted: number): { rates: Rates; growth: number | null } {
  const { sampledMs, change, started, countedMs, countedIn, countedOut } = flow;
  const perSecond = (count: number, ms: number): number => (count * 1000) / ms;
  const isCounted =
    countedMs > minCounted * sampledMs &&
    (started * countedMs) / sampledMs <= countedOut * MAX_EXCESS.factor + MAX_EXCESS.tasks;
  if (isCounted) {
    return {
      rates: {
        in: perSecond(countedIn, countedMs),
        out: perSecond(Math.max(0, countedOut), countedMs),
        source: 'queue',
      },
      growth: perSecond(countedIn - countedOut, countedMs),
    };
  }
  const growth = sampledMs === 0 ? null : perSecond(change, sampledMs);
  if (started === 0) return { rates: { in: null, out: null, source: 'unknown' }, growth };
  const left = Math.max(started, -change);
  return {
    rates: { in: perSecond(left + change, sampledMs), out: perSecond(left, sampledMs), source: 'events' },
    growth,
  };
}
