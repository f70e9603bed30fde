/** Reads from a manager's samples how deep each queue was in the last 15 minutes, and when it last moved. */
import type { HistoryKeys } from '../../../features/history/keys.ts';
import { FLOW } from '../../../features/history/statistics/flow.ts';
import { QUEUE_RESOLUTIONS } from '../../../features/history/statistics/periods.ts';
import { bucketAt, decodeBucket, readBuckets } from '../../../features/history/statistics/table.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import type { Backlog } from '../symptoms.ts';

export interface Movement {
  readonly depths: Backlog['depths'][number][];
  /** The last time at which the queue was empty or a task left it, or 0. */
  movedAtMs: number;
  /** The time up to the last sample in which counting has shown that nothing left. */
  stillMs: number;
}

const RESOLUTION = QUEUE_RESOLUTIONS['15m'];
/** Samples before a longer gap are ignored. */
const MAX_GAP_MS = 2 * RESOLUTION.stepMs;

export async function readMovements(
  redis: RedisPort,
  keys: HistoryKeys,
  nowMs: number,
): Promise<Map<string, Movement>> {
  const { steps: count, stepMs } = RESOLUTION;
  const first = bucketAt(nowMs, RESOLUTION) - count + 1;
  const movements = new Map<string, Movement>();
  let atMs = first * stepMs;
  for await (const bytes of readBuckets(redis, keys, FLOW, RESOLUTION, { first, count })) {
    atMs = Math.min(nowMs, atMs + stepMs);
    for (const [queue, { depths }] of movements)
      if (atMs - (depths.at(-1)?.atMs ?? 0) > MAX_GAP_MS) movements.delete(queue);
    for (const [queue, { depth, started, change, countedOut, countedMs, sampledMs }] of decodeBucket(FLOW, bytes)
      .rows) {
      const movement = movements.getOrInsertComputed(queue, () => ({ depths: [], movedAtMs: 0, stillMs: 0 }));
      movement.depths.push({ atMs, depth });
      if (depth === 0 || started > 0 || change < 0 || countedOut > 0)
        [movement.movedAtMs, movement.stillMs] = [atMs, 0];
      else movement.stillMs = countedMs + (countedMs < sampledMs ? 0 : movement.stillMs);
    }
  }
  return movements;
}
