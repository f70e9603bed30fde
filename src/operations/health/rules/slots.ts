/** Finds the runs that keep a queue from moving, for the conditions of both queues and task types. */
import type { Backlog, SlotHolder, Symptoms } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';

/** Python's `threads` and `solo` pools ignore both `terminate` and time limits, and a shutdown waits for their tasks. */
export const HUNG_REMEDY =
  'revoke and terminate them, and give the task a time limit. If they go on, as in a Python thread, kill their worker';

/** Returns the runs in the slots of a queue's workers, if none is free and the queue stands still. */
export function holdersOf({ consumers, isDue, waitingSinceMs, pausedSinceMs }: Backlog, nowMs: number): SlotHolder[] {
  const able = consumers.filter(({ state }) => state !== 'unable');
  const isStill = isDue && pausedSinceMs === null && nowMs - (waitingSinceMs ?? nowMs) >= THRESHOLDS.stallMs;
  return isStill && able.every(({ state }) => state === 'busy') ? able.flatMap(({ holders = [] }) => holders) : [];
}

/**
 * Returns the ids of the runs behind which tasks of other types wait, in a queue or in a worker. A type that waits only
 * for itself looks like any batch of long tasks.
 */
export function blockingRuns({ backlogs = [], blockingIds = [], nowMs }: Symptoms): Set<string> {
  const inQueues = backlogs.flatMap((backlog) => {
    const holders = holdersOf(backlog, nowMs);
    return holders.some(({ task }) => task === backlog.firstTask) ? [] : holders.map(({ id }) => id);
  });
  return new Set([...inQueues, ...blockingIds]);
}
