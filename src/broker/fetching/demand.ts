/** Describes how many messages the worker can accept, and the size limits of one fetch. */

export interface Demand {
  /** Number of free slots, that is, tasks that could start immediately. */
  readonly free: number;
  /** How many more messages may be prefetched. */
  readonly room: number;
  /** Number of messages that are currently prefetched. */
  readonly ahead: number;
  /** How many more messages fit into memory, including those that only pass through to a wait list. @defaultValue any */
  readonly max?: number;
}

/** How many more messages the worker can accept from each queue that has its own concurrency. */
export type QueueRoom = ReadonlyMap<string, number>;

/** Restricts a fetch of `count` messages from `queues`, so that no queue can exceed its room. */
export function withinRoom(
  room: QueueRoom | undefined,
  queues: readonly string[],
  count: number,
): { queues: readonly string[]; count: number } {
  const open = queues.filter((queue) => room?.get(queue) !== 0);
  return { queues: open, count: Math.min(count, MAX_CHUNK, ...open.map((queue) => room?.get(queue) ?? count)) };
}

export const NO_DEMAND: Demand = { free: 0, room: 0, ahead: 0 };

/** Maximum number of messages per fetch, regardless of the prefetch setting. */
export const MAX_CHUNK = 1000;

/** A fetch stops taking messages once it has reached this many bytes. */
export const MAX_CHUNK_BYTES = 2_097_152;
