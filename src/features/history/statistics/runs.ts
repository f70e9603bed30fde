/** The tables that count the runs of tasks, by task name and by queue. */
import type { Occurrence } from '../tracker.ts';
import { addDuration, addHistogram, quantileIndex, type Histogram } from './histogram.ts';
import { TASK_RESOLUTIONS } from './periods.ts';
import type { Table } from './table.ts';

export interface Runs {
  started: number;
  succeeded: number;
  failed: number;
  retried: number;
  /** The number of starts whose wait is known. */
  waited: number;
  waitMs: number;
  readonly runtimes: Histogram;
}

/** The name of the row for tasks whose name or queue no event has reported. */
export const UNKNOWN = '';

const COUNTERS = ['started', 'succeeded', 'failed', 'retried', 'waited', 'waitMs'] as const;
/** An encoded row has the counters, the histogram's first bin, and then the histogram's counts. */
const FIRST_AT = COUNTERS.length;
const COUNTS_AT = FIRST_AT + 1;
const SUCCEEDED_AT = COUNTERS.indexOf('succeeded');
const FAILED_AT = COUNTERS.indexOf('failed');
/** A name that fails is more likely to be looked for than one that succeeds as often. */
const FAILURE_WEIGHT = 100;

function decode(numbers: readonly number[]): Runs {
  const [started = 0, succeeded = 0, failed = 0, retried = 0, waited = 0, waitMs = 0, first = 0] = numbers;
  const runtimes = { first, counts: numbers.slice(COUNTS_AT) };
  return { started, succeeded, failed, retried, waited, waitMs, runtimes };
}

export const RUNS_BY_NAME: Table<Runs> = {
  name: 'names',
  resolutions: Object.values(TASK_RESOLUTIONS),
  // The second period is the one to compare with.
  periods: 2,
  share: 0.85,
  empty: () => decode([]),
  add(sum, row) {
    sum.started += row.started;
    sum.succeeded += row.succeeded;
    sum.failed += row.failed;
    sum.retried += row.retried;
    sum.waited += row.waited;
    sum.waitMs += row.waitMs;
    addHistogram(sum.runtimes, row.runtimes);
  },
  weight: ({ succeeded, failed, retried }) => succeeded + retried + failed * FAILURE_WEIGHT,
  encode: (row) => [...COUNTERS.map((counter) => row[counter]), row.runtimes.first, ...row.runtimes.counts],
  decode,
};

export const RUNS_BY_QUEUE: Table<Runs> = { ...RUNS_BY_NAME, name: 'queues', share: 0.07 };

/**
 * Adds a row to a sum, both encoded. A query adds up hundreds of thousands of rows, and decoding each would take most
 * of its time. The sum of no rows is `[]`.
 */
export function addEncoded(sum: number[], row: Float64Array): void {
  while (sum.length < COUNTS_AT) sum.push(0);
  for (let at = 0; at < FIRST_AT; at += 1) (sum[at] as number) += row[at] ?? 0;
  if (row.length <= COUNTS_AT) return;
  const first = row[FIRST_AT] as number;
  if (sum.length === COUNTS_AT) sum[FIRST_AT] = first;
  for (; (sum[FIRST_AT] as number) > first; (sum[FIRST_AT] as number) -= 1) sum.splice(COUNTS_AT, 0, 0);
  const offset = first - (sum[FIRST_AT] as number);
  while (sum.length < offset + row.length) sum.push(0);
  for (let at = COUNTS_AT; at < row.length; at += 1) (sum[offset + at] as number) += row[at] as number;
}

/** Returns the figures of an encoded row that a chart shows. `p95Bin` is -1 if the row has no run times. */
export function pointOf(row: Float64Array): { finished: number; failed: number; p95Bin: number } {
  const failed = row[FAILED_AT] ?? 0;
  const at = quantileIndex(row, COUNTS_AT, 0.95);
  const p95Bin = at === -1 ? -1 : (row[FIRST_AT] as number) + at - COUNTS_AT;
  return { finished: (row[SUCCEEDED_AT] ?? 0) + failed, failed, p95Bin };
}

export function countRun(row: Runs, { kind, seconds }: Occurrence): void {
  row[kind] += 1;
  if (seconds === undefined) return;
  if (kind === 'waited') row.waitMs += Math.round(seconds * 1000);
  else addDuration(row.runtimes, seconds);
}
