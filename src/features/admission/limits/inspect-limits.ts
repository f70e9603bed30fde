/** Reports the config and the use of all limits, for `inspect limits`. Read-only. */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { permitHolders, summarize, type PermitHolder } from './holders.ts';
import { parseStoredConfig, splitLimitKey } from './limit-config.ts';
import { listedAsPostponed, postponementsOf } from './postponements.ts';
import { INSPECT_LIMITS } from './scripts.ts';
import { admissionKeys } from '../keys.ts';

/** Each record is by key. The key is `*` if the limit is not partitioned by key. */
export interface LimitStats {
  readonly concurrency: number | null;
  readonly rate: string | null;
  /** Number of running tasks across all workers. */
  readonly running: Readonly<Record<string, number>>;
  /** Number of permits that are kept for tasks that are not running. Omitted if there are none. */
  readonly reserved?: Readonly<Record<string, number>>;
  /** Number of tasks that are waiting for the limit in this worker's queues. */
  readonly waiting: Readonly<Record<string, number>>;
  /** The time (ISO 8601) until which a snooze has postponed the rate limit. Omitted if no key is postponed. */
  readonly postponed_until?: Readonly<Record<string, string>>;
  /** The tasks that have the permits. Omitted if there are none. */
  readonly holders?: Readonly<Record<string, readonly { id: string | null; state: PermitHolder['state'] }[]>>;
}

/** Maximum number of limit keys that `inspectLimits` reports. Those with waiting tasks come first. */
export const MAX_KEYS = 200;

/**
 * @param isStale - returns true if the limit was removed from this worker's code. A removed limit is reported only while
 * tasks still count against it.
 */
export async function inspectLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  isStale: (name: string) => boolean,
): Promise<Record<string, LimitStats>> {
  const [stored, waitLists, holders, listed] = await Promise.all([
    redis.command('HGETALL', admissionKeys.limits(keys)) as Promise<string[]>,
    INSPECT_LIMITS.run(redis, keys, queues, MAX_KEYS),
    permitHolders(redis, keys),
    listedAsPostponed(redis, keys, MAX_KEYS),
  ]);
  const configs = new Map(stored.flatMap((name, i) => (i % 2 === 0 ? [[name, stored[i + 1]] as const] : [])));
  const waiting = new Map<string, number>();
  for (const { limitKey, length } of waitLists) waiting.set(limitKey, (waiting.get(limitKey) ?? 0) + length);
  const postponed = await postponementsOf(redis, keys, [...new Set([...waiting.keys(), ...listed])]);
  const limitKeys = new Set([...waiting.keys(), ...holders.keys(), ...postponed.keys()]);
  const uses = [...limitKeys].slice(0, MAX_KEYS).map((limitKey) => ({
    ...splitLimitKey(limitKey),
    ...summarize(holders.get(limitKey)),
    waiting: waiting.get(limitKey) ?? 0,
    until: postponed.get(limitKey)?.toISOString(),
  }));

  const statsOf = (name: string): LimitStats => {
    const { concurrency = null, rate = null } = parseStoredConfig(configs.get(name));
    const own = uses.filter((use) => use.name === name);
    const counts = (what: 'running' | 'reserved' | 'waiting'): Record<string, number> =>
      Object.fromEntries(own.filter((use) => use[what] > 0).map((use) => [use.key ?? '*', use[what]]));
    const named = own
      .filter((use) => use.holders.length > 0)
      .map((use) => [use.key ?? '*', use.holders.map(({ taskId, state }) => ({ id: taskId, state }))] as const);
    const ends = own.flatMap(({ key, until }) => (until === undefined ? [] : [[key ?? '*', until] as const]));
    return {
      concurrency,
      rate,
      running: counts('running'),
      ...(own.some(({ reserved }) => reserved > 0) ? { reserved: counts('reserved') } : {}),
      waiting: counts('waiting'),
      ...(ends.length > 0 ? { postponed_until: Object.fromEntries(ends) } : {}),
      ...(named.length > 0 ? { holders: Object.fromEntries(named) } : {}),
    };
  };
  const names = new Set([...[...configs.keys()].filter((name) => !isStale(name)), ...uses.map(({ name }) => name)]);
  return Object.fromEntries([...names].map((name) => [decodeURIComponent(name), statsOf(name)]));
}
