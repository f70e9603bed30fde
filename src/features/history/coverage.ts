/** Finds out how far back each part of the history reaches, and which limit ends it there. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { Gap } from './chunk.ts';
import type { Failures } from './failures.ts';
import type { HistoryKeys } from './keys.ts';
import type { RecordedTasks } from './recorded-tasks.ts';
import { readSpan } from './statistics/span.ts';

const HEAP_OPTION = '--max-old-space-size';

/** The period that the history covers. Check it before you conclude that a task did not run. */
export interface Coverage {
  /** True if a manager (celeriac's HTTP server) is currently recording task events in Redis. */
  readonly isRecording: boolean;
  /** Time of the oldest recorded event in milliseconds since the epoch, or null if there is none. */
  readonly sinceMs: number | null;
  /** The periods in which no events were recorded. */
  readonly gaps: readonly Gap[];
  /** True if the history has any task event. */
  readonly hasEvents: boolean;
  /** Time of the oldest failure that is kept, or null if there is none. */
  readonly failuresSinceMs: number | null;
  /** The settings that have last removed recorded events and failures. Null if none were removed. */
  readonly limitedBy: { readonly events: string | null; readonly failures: string | null };
  /** When managers began to collect statistics, and when none did. */
  readonly statistics: { readonly sinceMs: number | null; readonly gaps: readonly Gap[] };
}

export interface HistoryReaders {
  readonly redis: RedisPort;
  readonly keys: HistoryKeys;
  readonly recorded: RecordedTasks;
  readonly failures: Failures;
}

/** The readers must be up to date. */
export async function readCoverage({ redis, keys, recorded, failures }: HistoryReaders): Promise<Coverage> {
  const [fields, [seconds, micros], span] = await Promise.all([
    redis.command('HMGET', keys.recorder, 'lease', 'limit', 'failures-limit'),
    // The lease is a time on the clock of Redis.
    redis.command('TIME') as Promise<[string, string]>,
    readSpan(redis, keys),
  ]);
  const [lease, eventLimit, failureLimit] = fields as [string | null, string | null, string | null];
  let failuresSinceMs = recorded.failuresSinceMs ?? Infinity;
  for (const { failedAtMs } of failures.all.values()) failuresSinceMs = Math.min(failuresSinceMs, failedAtMs);
  return {
    isRecording: Number(lease) > Number(seconds) * 1000 + Number(micros) / 1000,
    sinceMs: recorded.droppedMs.events ?? recorded.sinceMs,
    gaps: recorded.gaps,
    hasEvents: recorded.hasEvents,
    failuresSinceMs: Number.isFinite(failuresSinceMs) ? failuresSinceMs : null,
    limitedBy: {
      events: recorded.droppedMs.events ? HEAP_OPTION : eventLimit && `celeriac_history_max_${eventLimit}`,
      failures: recorded.droppedMs.failures ? HEAP_OPTION : failureLimit && `celeriac_failed_max_${failureLimit}`,
    },
    statistics: { sinceMs: span?.sinceMs ?? null, gaps: span?.gaps ?? [] },
  };
}
