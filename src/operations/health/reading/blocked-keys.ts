/** Finds the calls that keep retrying while later tasks with their `keepOrder` key wait. The queue shows nothing of it. */
import { retainedPermits } from '../../../features/admission/limits/holders.ts';
import type { TaskRecord } from '../../../features/history/record.ts';
import { Fleet, type FleetPorts } from '../../base/fleet.ts';
import type { BlockingCall } from '../symptoms.ts';
import { THRESHOLDS } from '../thresholds.ts';
import { retryingSince } from './runs.ts';
import { COUNT_WAITING } from '../../../features/admission/limits/scripts.ts';

/** Each call costs one command. */
const MAX_CALLS = 100;

export class BlockedKeys {
  /** The limit key by task id. A permit is retained only between two attempts, and the key stays blocked during one. */
  #limitKeys: ReadonlyMap<string, string> = new Map();

  /** Asks Redis only if a call has been retrying for long. */
  async read(ports: FleetPorts, tasks: readonly TaskRecord[]): Promise<BlockingCall[]> {
    const { redis, settings } = ports;
    const nowMs = Date.now();
    const suspects = tasks.flatMap((task) => {
      const { id, name, queue, state, atMs } = task;
      const isAttempt = state === 'STARTED' && this.#limitKeys.has(id) && nowMs - atMs < THRESHOLDS.hungMs;
      if (name === undefined || !(state === 'RETRY' || isAttempt) || isWaiting(task)) return [];
      const sinceMs = retryingSince(task);
      return sinceMs !== null && nowMs - sinceMs >= THRESHOLDS.hungMs ? [{ id, name, queue, sinceMs }] : [];
    });
    const retained = suspects.length === 0 ? new Map<string, string>() : await retainedPermits(redis, settings.keys);
    const holders = suspects.flatMap((call) => {
      const limitKey = retained.get(call.id) ?? this.#limitKeys.get(call.id);
      return limitKey === undefined ? [] : [{ ...call, limitKey }];
    });
    this.#limitKeys = new Map(holders.map(({ id, limitKey }) => [id, limitKey]));
    // Only the event of a call's first send names its queue, and the recording may have begun later.
    const knownQueues = holders.some(({ queue }) => queue === undefined) ? (await Fleet.open(ports)).knownQueues : [];
    const counted = holders
      .toSorted((a, b) => a.sinceMs - b.sinceMs)
      .slice(0, MAX_CALLS)
      .map(async (call) => {
        for (const queue of call.queue === undefined ? knownQueues : [call.queue]) {
          const waiting = await COUNT_WAITING.run(redis, settings.keys, queue, call.limitKey);
          if (waiting > 0) return [{ ...call, queue, waiting }];
        }
        return [];
      });
    return (await Promise.all(counted)).flat();
  }
}

/** True if the task waits on purpose. A snooze is reported like a retry, but does not count as one. */
function isWaiting(task: TaskRecord): boolean {
  const [before, last] = task.steps.filter(({ state }) => state === 'RECEIVED').slice(-2);
  return (
    task.reason === 'suspended' ||
    (task.retries ?? last?.retries ?? 0) === 0 ||
    (last !== undefined && last.retries === before?.retries)
  );
}
