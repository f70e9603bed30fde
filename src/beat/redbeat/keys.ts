/**
 * Builds the Redis key names of redbeat, which are shared with Python. The broker's `global_keyprefix` is prepended
 * only on Redis Cluster.
 */
import { inHashSlotOf } from '../../redis/base/hash-tag.ts';
import type { RedisPort } from '../../redis/base/port.ts';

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
  get schedule(): string {
    return this.#key(':schedule');
  }

  /** Key of the set with the names of the entries that come from `beat_schedule`. */
  get statics(): string {
    return this.#key(':statics');
  }

  /**
   * Key of the leader lock, whose value is the token of the active beat. Null if locking is disabled, in which case
   * every beat sends.
   */
  get lock(): string | null {
    return this.#lock === null ? null : this.#key(this.#lock.slice(this.#prefix.length));
  }

  /** Returns the key of an entry: a hash with the fields `definition` and `meta`. */
  entry(name: string): string {
    return this.#key(name);
  }

  #key(name: string): string {
    return inHashSlotOf(this.#redis.clusterPrefix ?? '', this.#prefix) + name;
  }
}
