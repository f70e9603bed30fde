/** The tables that count the runs of tasks, by task name and by queue. */
import type { Occurrence } from '../tracker.ts';
import { addDuration, addHistogram, type Histogram } from './histogram.ts';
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
/** A name that fails is more likely to be looked for than one that succeeds as often. */
const FAILURE_WEIGHT = 100;

function decode(numbers: readonly number[]): Runs {
  const [started = 0, succeeded = 0, failed = 0, retried = 0, waited = 0, waitMs = 0, first = 0] = numbers;
  return {
    started,
    succeeded,
    failed,
    retried,
    waited,
    waitMs,
    runtimes: { first, counts: numbers.slice(COUNTERS.length + 1) },
  };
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

export function countRun(row: Runs, { kind, seconds }: Occurrence): void {
  row[kind] += 1;
  if (seconds === undefined) return;
  if (kind === 'waited') row.waitMs += Math.round(seconds * 1000);
  else addDuration(row.runtimes, seconds);
}
