/** How many bytes of messages may wait in a worker for a slot. */
import { memoryLimit } from '../../util/system/memory-limit.ts';

/** More than the 10,000 ordinary messages of a worker without a prefetch limit. */
const MOST = 16 * 1024 * 1024;
/** A message is kept as it came and as arguments, and the heap grows to twice of what lives in it. */
const SHARE_OF_MEMORY = 1 / 64;

/** @param memory - bytes that the container may use; null: no limit */
export function prefetchBytes(memory = memoryLimit()): number {
  return Math.min(MOST, (memory ?? Infinity) * SHARE_OF_MEMORY);
}
