/** Measures how full a Redis server is, and defines the levels at which workers change their behavior (README.md). */
import { RedisReplyError } from '../../errors.ts';
import { pause } from '../../util/async/sleep.ts';
import { isOutOfMemory } from '../base/classify-error.ts';
import type { RedisPort } from '../base/port.ts';
import { evictionOf, infoFields, infoText, type Eviction } from '../connection/server-info.ts';

/** From this fraction of `maxmemory` on, the steps that only make Redis grow are paused. */
export const NEAR_LIMIT = 0.85;
/** Up to this fraction of `maxmemory`, running tasks may store more than their messages free. */
const CEILING = 1.05;

export interface MemoryUsage {
  /** The bytes that count against the limit. */
  readonly used: number;
  readonly limit: number;
  /** True if the server deletes keys at its limit, in which case being full may be its normal state. */
  readonly evicts: boolean;
}

export interface ServerMemory {
  readonly eviction: Eviction;
  /** The `maxmemory-policy` if the server evicts keys, otherwise null. */
  readonly evictionPolicy: string | null;
  /** The bytes that count against the limit, or null if the server does not report them. */
  readonly used: number | null;
  /** Null if the server has no limit, or does not report it. */
  readonly limit: number | null;
}

/** Reads the memory and the eviction policy of a broker or a result server, with one command. */
export async function readMemory(redis: RedisPort): Promise<ServerMemory> {
  return memoryOf(infoFields(await infoText(redis, 'memory')));
}

/** @param fields - those of INFO */
export function memoryOf(fields: ReadonlyMap<string, string>): ServerMemory {
  const limit = Number(fields.get('maxmemory'));
  const used = Number(fields.get('used_memory')) - Number(fields.get('mem_not_counted_for_evict') ?? 0);
  return { ...evictionOf(fields), used: used > 0 ? used : null, limit: limit > 0 ? limit : null };
}

/** Returns null if the server has no limit, or does not report it. */
export async function readUsage(redis: RedisPort): Promise<MemoryUsage | null> {
  const { used, limit, eviction } = await readMemory(redis);
  return used === null || limit === null ? null : { used, limit, evicts: eviction === 'evicts' };
}

/**
 * Checks whether the server is near its limit or, if that is unknown, refuses writes.
 *
 * @param absentKey - a key that the user may write, and that never exists
 */
export async function checkMemory(
  redis: RedisPort,
  absentKey: string,
): Promise<{ readonly isNearLimit: boolean; readonly usage: MemoryUsage | null }> {
  const [usage, isRefusing] = await Promise.all([readUsage(redis), refusesWrites(redis, absentKey)]);
  return { usage, isNearLimit: isRefusing || (usage !== null && usage.used >= usage.limit * NEAR_LIMIT) };
}

/** Waits until the server has freed the keys that UNLINK has deleted, for at most 10 seconds. */
export async function untilFreed(redis: RedisPort): Promise<void> {
  for (let checks = 0; checks < 200; checks += 1) {
    if (!(Number(infoFields(await infoText(redis, 'memory')).get('lazyfree_pending_objects')) > 0)) return;
    await pause(50);
  }
}

/** Returns how many bytes the server may use at most, given its usage when it first refused a write. */
export function ceilingOf({ used, limit }: MemoryUsage): number {
  return Math.max(used, limit * CEILING);
}

/** Sends a write that changes nothing, but that a full server refuses. */
async function refusesWrites(redis: RedisPort, absentKey: string): Promise<boolean> {
  try {
    await redis.command('SET', absentKey, '', 'XX');
    return false;
  } catch (error) {
    if (error instanceof RedisReplyError) return isOutOfMemory(error);
    throw error;
  }
}
