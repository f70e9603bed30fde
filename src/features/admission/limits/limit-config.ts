/**
 * Stores the config of concurrency and rate limits in Redis, so that a change applies immediately to all workers and to
 * messages that are already waiting. On startup, a worker writes the config from its code only if it differs from the
 * config that was last written from code. A change made at runtime therefore survives restarts, until the code changes.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { isPlainObject } from '../../../util/values/objects.ts';
import { LIFT_POSTPONED } from './postponements.ts';
import { DECLARE_LIMITS, REOPEN_WAIT_LISTS } from './scripts.ts';
import { admissionKeys } from '../keys.ts';

/** The config of one limit. Durations are in seconds. */
export interface LimitConfig {
  /** Maximum number of tasks that may run at the same time. */
  readonly concurrency?: number;
  /** The rate as the user specified it, for display only. */
  readonly rate?: string;
  /** Time between two task starts. */
  readonly interval?: number;
  /**
   * How many seconds early a task may start while the rate limit catches up on late starts. This compensates for
   * workers that poll slightly late, which would otherwise lower the effective rate.
   */
  readonly tolerance?: number;
  /** Set if the rate never catches up. The scripts then derive the tolerance from `interval`. */
  readonly strictRate?: true;
}

/**
 * Rewrites the limit configs that are missing from Redis, for example after data loss. Existing configs are not
 * changed.
 */
export async function restoreLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  limits: ReadonlyMap<string, LimitConfig>,
): Promise<void> {
  await redis.pipeline(
    [...limits].map(([name, config]) => ['HSETNX', admissionKeys.limits(keys), name, serialize(config)]),
  );
}

function serialize(config: LimitConfig): string {
  return JSON.stringify({ ...config, given: JSON.stringify(config) });
}

/** Writes the limit configs from this worker's code to Redis. Returns the names of the existing limits that changed. */
export async function declareLimits(
  redis: RedisPort,
  keys: BrokerKeys,
  limits: ReadonlyMap<string, LimitConfig>,
): Promise<string[]> {
  if (limits.size === 0) return [];
  const declared = [...limits].map(([name, each]) => ({ name, given: JSON.stringify(each), stored: serialize(each) }));
  return DECLARE_LIMITS.run(redis, keys, declared);
}

/** Returns the names of all limits that any worker has ever declared. */
export async function limitNames(redis: RedisPort, keys: BrokerKeys): Promise<string[]> {
  return (await redis.command('HKEYS', admissionKeys.limits(keys))) as string[];
}

/**
 * Checks whether the messages that wait for a changed or removed limit may now start, and notifies all workers.
 *
 * @param ended - names of the limits that were removed from the code
 */
export async function reopenWaitLists(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  changed: readonly string[],
  ended: readonly string[] = [],
): Promise<void> {
  const names = new Set([...changed, ...ended]);
  if (names.size === 0) return;
  for (const queue of queues) {
    for await (const own of scanLimitKeys(redis, keys.waitLists(queue), names))
      await REOPEN_WAIT_LISTS.run(redis, keys, queue, ended, own);
  }
  await redis.command('PUBLISH', admissionKeys.opened(keys), '');
}

/** Ends the postponements of all keys of a limit. */
async function liftPostponements(redis: RedisPort, keys: BrokerKeys, name: string): Promise<void> {
  for await (const own of scanLimitKeys(redis, admissionKeys.postponed(keys), new Set([name])))
    await LIFT_POSTPONED.run(redis, keys, own);
}

/** Yields, page by page, the members of a sorted set that are limit keys of the limits with these names. */
async function* scanLimitKeys(redis: RedisPort, set: string, names: ReadonlySet<string>): AsyncGenerator<string[]> {
  let cursor = '0';
  do {
    const [next, found] = (await redis.command('ZSCAN', set, cursor, 'COUNT', 500)) as [string, string[]];
    const own = found.filter((limitKey, i) => i % 2 === 0 && names.has(splitLimitKey(limitKey).name));
    if (own.length > 0) yield own;
    cursor = next;
  } while (cursor !== '0');
}

/** Splits `<limit name>[:<value of by>]`. The name stays percent-encoded. */
export function splitLimitKey(limitKey: string): { name: string; key: string | null } {
  const colon = limitKey.indexOf(':');
  return colon === -1
    ? { name: limitKey, key: null }
    : { name: limitKey.slice(0, colon), key: limitKey.slice(colon + 1) };
}

/** Returns a key of the limit with this name as reports show it, which is masked if it is a secret. */
export type KeyMask = (name: string, key: string) => string;

/** A limit by its name in reports, and optionally one of its keys as reports show it. A secret itself matches nothing. */
export interface LimitChoice {
  readonly name: string;
  readonly key?: string | undefined;
  readonly mask: KeyMask;
}

/** True if the limit key belongs to the chosen limit and key. */
export function isPartOf(limitKey: string, { name, key, mask }: LimitChoice): boolean {
  const own = splitLimitKey(limitKey);
  if (decodeURIComponent(own.name) !== name) return false;
  const ownKey = own.key ?? '*';
  return key === undefined || key === mask(name, ownKey);
}

/** Returns the current config of a limit, or undefined if no limit has this name. */
export async function readLimitConfig(redis: RedisPort, keys: BrokerKeys, name: string) {
  const text = (await redis.command('HGET', admissionKeys.limits(keys), name)) as string | null;
  return text === null ? undefined : parseStoredConfig(text);
}

/** Parses a stored limit config. A missing or corrupt config is treated as unlimited, as in the Lua scripts. */
export function parseStoredConfig(text: unknown): LimitConfig & { readonly given?: string } {
  try {
    const config: unknown = JSON.parse(String(text));
    return isPlainObject(config) ? config : {};
  } catch {
    return {};
  }
}

/**
 * Changes a limit's config for all workers and for messages that are already waiting. A property set to undefined is
 * removed, and a `change` of null restores the config from the code and lifts postponements. Returns false if no limit
 * has this name.
 */
export async function changeLimitConfig(
  redis: RedisPort,
  keys: BrokerKeys,
  queues: readonly string[],
  name: string,
  change: { readonly [Part in keyof LimitConfig]: LimitConfig[Part] | undefined } | null,
): Promise<boolean> {
  const before = await readLimitConfig(redis, keys, name);
  if (before === undefined) return false;
  const { given = '{}' } = before;
  const after = change === null ? (JSON.parse(given) as LimitConfig) : { ...before, ...change };
  await redis.command('HSET', admissionKeys.limits(keys), name, JSON.stringify({ ...after, given }));
  if (change === null) await liftPostponements(redis, keys, name);
  await reopenWaitLists(redis, keys, queues, [name]);
  return true;
}
