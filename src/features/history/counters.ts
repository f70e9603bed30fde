/**
 * Counts tasks per minute, for charts. The counters are kept longer than the events, because only the latest events are
 * stored.
 */
import type { RedisPort } from '../../redis/base/port.ts';
import { HOUR_MS, type HistoryKeys } from './keys.ts';
import type { Increment } from './scripts.ts';
import type { Occurrence } from './tracker.ts';

const MINUTE_MS = 60_000;

/** The task counts and average times of one minute. */
export interface MinuteCounts {
  /** Start of the minute, in Unix milliseconds. */
  readonly atMs: number;
  /** Number of tasks that returned a result. */
  readonly succeeded: number;
  /** Number of tasks that failed and were not retried. */
  readonly failed: number;
  /** Number of attempts that ended in a retry. */
  readonly retried: number;
  /**
   * Average time that tasks waited before they started, in seconds, from when they were sent or from their ETA. Null if
   * that is known of no task that started in this minute.
   */
  readonly waitSeconds: number | null;
  /** The number of tasks that started in this minute, and whose wait is not known. */
  readonly withoutWait: number;
  /** Average run time of the successful tasks, in seconds. Null if no task succeeded in this minute. */
  readonly runSeconds: number | null;
}

type Counter = Occurrence['kind'] | 'runUs' | 'waitedMs';

/** Converts what has happened to tasks to increments of the per-minute counters. */
export function incrementsOf(occurrences: readonly Occurrence[]): Increment[] {
  const sums = new Map<string, Increment>();
  const add = (atMs: number, counter: Counter, by: number): void => {
    const field = `${Math.floor(atMs / MINUTE_MS)}:${counter}`;
    sums.set(field, { atMs, field, by: (sums.get(field)?.by ?? 0) + Math.round(by) });
  };
  for (const { kind, atMs, seconds = 0 } of occurrences) {
    add(atMs, kind, 1);
    if (kind === 'waited') add(atMs, 'waitedMs', seconds * 1e3);
    else if (kind === 'succeeded') add(atMs, 'runUs', seconds * 1e6);
  }
  return [...sums.values()];
}

/** Returns the counts for each minute from `fromMs` to `toMs`. */
export async function readCounters(
  redis: RedisPort,
  keys: HistoryKeys,
  fromMs: number,
  toMs: number,
): Promise<MinuteCounts[]> {
  const hours = range(fromMs, toMs, HOUR_MS);
  const replies = await Promise.all(hours.map((hour) => redis.command('HGETALL', keys.counters(hour * HOUR_MS))));
  const flat = (replies as string[][]).flat();
  const sums = new Map(flat.flatMap((field, at) => (at % 2 === 0 ? [[field, Number(flat[at + 1])] as const] : [])));
  return range(fromMs, toMs, MINUTE_MS).map((minute) => {
    const sum = (counter: Counter): number => sums.get(`${minute}:${counter}`) ?? 0;
    return {
      atMs: minute * MINUTE_MS,
      succeeded: sum('succeeded'),
      failed: sum('failed'),
      retried: sum('retried'),
      waitSeconds: sum('waited') === 0 ? null : sum('waitedMs') / sum('waited') / 1000,
      withoutWait: Math.max(0, sum('started') - sum('waited')),
      runSeconds: sum('succeeded') === 0 ? null : sum('runUs') / sum('succeeded') / 1e6,
    };
  });
}

function range(fromMs: number, toMs: number, stepMs: number): number[] {
  const first = Math.floor(fromMs / stepMs);
  return Array.from({ length: Math.floor(toMs / stepMs) - first + 1 }, (_, at) => first + at);
}
