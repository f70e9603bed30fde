/** Lists the queues with their message counts, the age of their oldest message, and their consumers. */
import { oldestIn } from '../../broker/places/oldest.ts';
import { PausedQueues } from '../../broker/places/paused-queues.ts';
import { Places } from '../../broker/places/places.ts';
import { Fleet, type FleetPorts } from '../base/fleet.ts';

/** The message counts and consumers of one queue, as `app.control.listQueues()` reports them. */
export interface QueueStatus {
  /** The name of the queue, as in the option `-Q`. */
  readonly name: string;
  /** Number of messages that are ready for a worker to take. */
  readonly queued: number;
  /**
   * Number of messages waiting for an ETA, a retry delay, a debounce period, or another task with the same `unique`
   * key.
   */
  readonly scheduled: number;
  /**
   * Number of messages held back by a concurrency limit, a rate limit or round-robin scheduling between keys
   * (`fairBy`).
   */
  readonly limited: number;
  /**
   * Number of messages that workers have taken but not yet acknowledged. Running tasks that were acknowledged early are
   * not counted.
   */
  readonly reserved: number;
  /** Number of dead letters that came from this queue. */
  readonly deadLetters: number;
  /**
   * Age of the oldest message counted in `queued` or `limited`, or null if there is none. Messages from Python have no
   * send time, so their age is counted from when `listQueues` or a worker's metrics first saw them, and
   * `isExact` is false.
   */
  readonly oldest: { readonly seconds: number; readonly isExact: boolean } | null;
  /** Node names of the workers that consume the queue. celeriac workers are listed even while the queue is paused. */
  readonly consumers: readonly string[];
  /** The time at which the queue was paused, or null if it is not paused. */
  readonly pausedSince: Date | null;
}

export interface ListQueuesOptions {
  /** Seconds to wait for workers to reply. @defaultValue 1 */
  readonly timeout?: number | undefined;
}

/** Returns the status of every queue that is configured, consumed, paused or not empty, sorted by name. */
export async function listQueues(ports: FleetPorts, { timeout = 1 }: ListQueuesOptions = {}): Promise<QueueStatus[]> {
  const { redis, settings } = ports;
  const places = new Places(redis, settings);
  const fleet = await Fleet.open(ports, timeout);
  const pauses = await new PausedQueues(redis, settings.keys).all();
  const deadLetters = await places.countDeadLetters();
  const names = [...new Set([...(await fleet.allQueues()), ...pauses.keys(), ...deadLetters.keys()])].sort();
  const taken = await places.countTaken(names);
  const statuses = [...(await places.countBacklogs(names))].map(async ([name, { queued, parked, limited }]) => {
    const pause = pauses.get(name);
    return {
      name,
      queued,
      scheduled: parked,
      limited,
      reserved: taken.get(name) ?? 0,
      deadLetters: deadLetters.get(name) ?? 0,
      oldest: queued + limited === 0 ? null : await oldestIn(redis, settings, name),
      consumers: await fleet.consumersOf(name),
      pausedSince: pause === undefined ? null : new Date(pause.since * 1000),
    };
  });
  return (await Promise.all(statuses)).filter((status) => ports.queueNames.includes(status.name) || isInUse(status));
}

function isInUse({ queued, scheduled, limited, reserved, deadLetters, consumers, pausedSince }: QueueStatus): boolean {
  return queued + scheduled + limited + reserved + deadLetters + consumers.length > 0 || pausedSince !== null;
}
