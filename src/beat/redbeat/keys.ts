/**
 * Builds the Redis key names of redbeat, which are shared with Python. The broker's `global_keyprefix` is prepended
 * only on Redis Cluster.
 */
import { inHashSlotOf } from '../../redis/base/hash-tag.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { withCommand } from '../../util/values/command-advice.ts';

/**
 * Every beat can read a `standard` entry. An `extended` entry is a crontab with a time zone or the last day of the month,
 * which Python's redbeat cannot read.
 *
 * Each kind has its own schedule, statics and lock, so that other beats neither load nor delete extended entries, and
 * do not hold them up by owning the lock. Both kinds use the same hash, so a name is unique and keeps its last run.
 */
export const ENTRY_KINDS = ['standard', 'extended'] as const;
export type EntryKind = (typeof ENTRY_KINDS)[number];

/**
 * The hash field with an entry's definition. A beat that loads an extended entry by name, or just as it changes its
 * kind, therefore finds none instead of crashing. If both fields exist, such a beat has replaced the entry, and the
 * standard field counts.
 */
export const DEFINITION_FIELDS = { standard: 'definition', extended: 'celeriac_definition' } as const;

/**
 * The hash field with the latest change of an entry's crontab (../schedule-change.ts). It is not part of `meta`, where an
 * unknown property would crash Python's redbeat.
 */
export const CHANGE_FIELD = 'celeriac_change';

const SUFFIXES = { standard: '', extended: ':celeriac' } as const;

export class RedBeatKeys {
  readonly #prefix: string;
  readonly #lock: string | null;
  readonly #redis: Pick<RedisPort, 'clusterPrefix'>;

  /**
   * @param redis - the connection. Keys get an extra prefix on Redis Cluster, so await `clusterPrefixOf(redis)`, which
   * detects a cluster, before reading any key name.
   */
  constructor(prefix: string, lockKey: string | null, redis: Pick<RedisPort, 'clusterPrefix'> = { clusterPrefix: '' }) {
    this.#prefix = prefix;
    this.#lock = lockKey === null || lockKey.startsWith(prefix) ? lockKey : prefix + lockKey;
    this.#redis = redis;
  }

  /** Returns a copy that builds the key names for the given Redis connection. */
  at(redis: Pick<RedisPort, 'clusterPrefix'>): RedBeatKeys {
    return new RedBeatKeys(this.#prefix, this.#lock, redis);
  }

  /**
   * Key of the sorted set of entry keys, scored by due time in Unix seconds. A negative score means that the entry is
   * never due.
   */
  schedule(kind: EntryKind): string {
    return this.#key(':schedule') + SUFFIXES[kind];
  }

  /** Key of the set with the names of the entries that come from `beat_schedule`. */
  statics(kind: EntryKind): string {
    return this.#key(':statics') + SUFFIXES[kind];
  }

  /** Key of the hash with the runs that are recorded, but may not have been sent (pending-runs.ts), by task id. */
  pending(kind: EntryKind): string {
    return this.#key(':pending') + SUFFIXES[kind];
  }

  /**
   * Key of the leader lock, whose value is the token of the active beat. Null if locking is disabled, in which case
   * every beat sends.
   */
  lock(kind: EntryKind): string | null {
    return this.#lock === null ? null : this.#key(this.#lock.slice(this.#prefix.length)) + SUFFIXES[kind];
  }

  /** Returns the key of an entry: a hash with its definition and the field `meta`. */
  entry(name: string): string {
    return this.#key(name);
  }

  /** Says which keys the Redis user needs. Before version 7.2, Redis does not name the key that it refuses. */
  get permissionAdvice(): string {
    const pattern = `${this.#key('')}*`;
    return withCommand(
      `redbeat needs ${this.schedule('standard')} and the other keys ${pattern}. Allow them`,
      `ACL SETUSER <name> ~${pattern}`,
    );
  }

  #key(name: string): string {
    return inHashSlotOf(this.#redis.clusterPrefix ?? '', this.#prefix) + name;
  }
}
