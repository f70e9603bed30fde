/** Computes the maximum total size of the prefetched messages that wait for a slot. */
import { memoryLimit } from '../../util/system/memory-limit.ts';

/** Upper bound in bytes. It fits the 10,000 typical messages that a worker with unlimited prefetch takes. */
const MAX_BYTES = 16 * 1024 * 1024;
/**
 * The fraction of the memory limit that prefetched messages may use. It is small because each message is kept both raw
 * and decoded, and the heap grows to twice its live data.
 */
const SHARE_OF_MEMORY = 1 / 64;

/** @param memory - the container's memory limit in bytes, or null if there is none. */
export function prefetchBytes(memory = memoryLimit()): number {
  return Math.min(MAX_BYTES, (memory ?? Infinity) * SHARE_OF_MEMORY);
}
