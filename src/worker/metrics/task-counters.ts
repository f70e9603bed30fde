/**
 * Counts tasks for the Prometheus metrics. Recording a task costs one Map lookup and a few additions. The counts are
 * converted to Prometheus format only on a scrape.
 */
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';

/** Upper bounds of the histogram buckets in seconds, from one millisecond to half an hour. */
export const BUCKETS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800];

/**
 * The label shared by all unregistered tasks. Using their real names would let senders create an unbounded number of
 * time series.
 */
const UNKNOWN = 'unknown';

const STATUS: Readonly<Record<Exclude<Outcome['kind'], 'suspended'>, string>> = {
  success: 'SUCCESS',
  failure: 'FAILURE',
  timeout: 'FAILURE',
  lost: 'FAILURE',
  retry: 'RETRY',
  ignored: 'IGNORED',
  rejected: 'REJECTED',
  revoked: 'REVOKED',
  paused: 'PAUSED',
};

/** Histogram data: one count per bucket plus an overflow bucket, the sum of all values, and the total count. */
export class Histogram {
  readonly counts = new Array<number>(BUCKETS.length + 1).fill(0);
  sum = 0;
  count = 0;

  observe(seconds: number): void {
    let at = 0;
    while (at < BUCKETS.length && seconds > (BUCKETS[at] as number)) at += 1;
    this.counts[at] = (this.counts[at] as number) + 1;
    this.sum += seconds;
    this.count += 1;
  }
}

export class TaskStats {
  /** Number of finished runs, by status. */
  readonly ended = new Map(Object.values(STATUS).map((status) => [status, 0]));
  readonly duration = new Histogram();
  readonly wait = new Histogram();

  count(status: string): void {
    this.ended.set(status, (this.ended.get(status) ?? 0) + 1);
  }
}

export class TaskCounters implements TaskObserver {
  /** The counters of each task, by its registered name. */
  readonly tasks = new Map<string, TaskStats>();

  /**
   * Initializes the counters of these tasks to 0, because Prometheus's `increase()` ignores the first value of a new
   * series.
   */
  initCounters(taskNames: readonly string[]): void {
    for (const name of [...taskNames, UNKNOWN]) this.#statsOf(name);
  }

  reserved(request: Request): void {
    request.receivedAtMs = Date.now();
  }

  started(request: Request): void {
    const { receivedAtMs } = request;
    if (receivedAtMs > 0)
      this.#statsOf(request.headers.task).wait.observe(Math.max(0, Date.now() - receivedAtMs) / 1000);
  }

  ended(request: Request, outcome: Outcome): void {
    const seconds = 'runtimeSeconds' in outcome ? outcome.runtimeSeconds : sinceStart(request);
    if (seconds !== null) this.#statsOf(request.headers.task).duration.observe(seconds);
  }

  /** Counts the run by how it has ended. That differs from its outcome after a cancel, or if its result cannot be stored. */
  settled({ headers, end, lateError }: Request, outcome: Outcome): void {
    const kind = end?.kind === 'revoked' ? 'revoked' : lateError === undefined ? outcome.kind : 'failure';
    if (kind !== 'suspended') this.#statsOf(headers.task).count(STATUS[kind]);
  }

  revoked(taskName: string): void {
    this.#statsOf(taskName).count('REVOKED');
  }

  unknown(): void {
    this.#statsOf(UNKNOWN).count('FAILURE');
  }

  #statsOf(taskName: string): TaskStats {
    return this.tasks.getOrInsertComputed(taskName, () => new TaskStats());
  }
}

function sinceStart({ startedAt }: Request): number | null {
  return startedAt === null ? null : Math.max(0, Date.now() / 1000 - startedAt);
}
