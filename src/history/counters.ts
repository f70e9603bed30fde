/**
 * Counts tasks per minute, for charts. The counters are kept longer than the events, because only the latest events are
 * stored.
 */
import type { RedisPort } from '../redis/base/port.ts';
import { HOUR_MS, type HistoryKeys } from './keys.ts';
import type { Change } from './record.ts';
import type { Increment } from './scripts.ts';

const MINUTE_MS = 60_000;
/** Maximum number of tasks that are tracked between being sent and starting, to measure how long they wait. */
const MAX_WAITING = 200_000;

export interface MinuteCounts {
  /** Start of the minute, in Unix milliseconds. */
  readonly atMs: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly retried: number;
  /**
   * Average time that tasks waited before they started, in seconds. Null if no task started in this minute. The wait
   * begins when the task is sent (or received, if there is no sent event), or at its ETA if that is later.
   */
  readonly waitSeconds: number | null;
  /** Average run time of the successful tasks, in seconds. Null if no task succeeded in this minute. */
  readonly runSeconds: number | null;
}

type Counter = 'succeeded' | 'failed' | 'retried' | 'runUs' | 'waits' | 'waitMs';

/** Converts task state changes to increments of the per-minute counters. */
export class Tally {
  readonly #waitingSince = new Map<string, number>();

  count(changes: readonly Change[]): Increment[] {
    const sums = new Map<string, Increment>();
    const add = (atMs: number, counter: Counter, by: number): void => {
      const field = `${Math.floor(atMs / MINUTE_MS)}:${counter}`;
      sums.set(field, { atMs, field, by: (sums.get(field)?.by ?? 0) + Math.round(by) });
    };
    for (const [id, state, atMs, , facts] of changes) {
      const since = this.#waitingSince.get(id);
      if (state === 'PENDING' || state === 'RECEIVED') {
        if (since === undefined) this.#waitingSince.set(id, Math.max(atMs, Date.parse(facts?.eta ?? '') || 0));
        continue;
      }
      // Any other event ends the task's wait, except RETRY. A worker sends the retry message before it emits the RETRY
      // event, so the next attempt's RECEIVED event may have come first, and the stored time then belongs to that
      // attempt.
      if (state !== 'RETRY') this.#waitingSince.delete(id);
      if (state === 'STARTED' && since !== undefined) {
        add(atMs, 'waits', 1);
        add(atMs, 'waitMs', Math.max(0, atMs - since));
      } else if (state === 'SUCCESS') {
        add(atMs, 'succeeded', 1);
        add(atMs, 'runUs', (facts?.runtime ?? 0) * 1e6);
      } else if (state === 'FAILURE' || state === 'RETRY') {
        add(atMs, state === 'FAILURE' ? 'failed' : 'retried', 1);
      }
    }
    for (const id of this.#waitingSince.keys()) {
      if (this.#waitingSince.size <= MAX_WAITING) break;
      this.#waitingSince.delete(id);
    }
    return [...sums.values()];
  }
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
      waitSeconds: sum('waits') === 0 ? null : sum('waitMs') / sum('waits') / 1000,
      runSeconds: sum('succeeded') === 0 ? null : sum('runUs') / sum('succeeded') / 1e6,
    };
  });
}

function range(fromMs: number, toMs: number, stepMs: number): number[] {
  const first = Math.floor(fromMs / stepMs);
  return Array.from({ length: Math.floor(toMs / stepMs) - first + 1 }, (_, at) => first + at);
}
