/** redbeat's keys, shared with Python. The broker's `global_keyprefix` stands before them only on a cluster. */
import { inSlotOf } from '../../redis/base/hash-tag.ts';
import type { RedisPort } from '../../redis/base/port.ts';

export class RedBeatKeys {
  readonly #prefix: string;
  readonly #lock: string | null;
  readonly #redis: Pick<RedisPort, 'clusterPrefix'>;

  /** @param redis - the names are final after `clusterPrefixOf(redis)` */
  constructor(prefix: string, lockKey: string | null, redis: Pick<RedisPort, 'clusterPrefix'> = { clusterPrefix: '' }) {
    this.#prefix = prefix;
    this.#lock = lockKey === null || lockKey.startsWith(prefix) ? lockKey : prefix + lockKey;
    this.#redis = redis;
  }

  /** The same keys, as that server has them. */
  at(redis: Pick<RedisPort, 'clusterPrefix'>): RedBeatKeys {
    return new RedBeatKeys(this.#prefix, this.#lock, redis);
  }

  /** Sorted set: keys of entries by when they are due, in Unix seconds; below 0: never. */
  get schedule(): string {
    return this.#key(':schedule');
  }

  /** Set: names of the entries that come from `beat_schedule`. */
  get statics(): string {
    return this.#key(':statics');
  }

  /** String: the token of the beat that sends; null: any may. */
  get lock(): string | null {
    return this.#lock === null ? null : this.#key(this.#lock.slice(this.#prefix.length));
  }

  /** Hash with the fields `definition` and `meta`. */
  entry(name: string): string {
    return this.#key(name);
  }

  #key(name: string): string {
    return inSlotOf(this.#redis.clusterPrefix ?? '', this.#prefix) + name;
  }
}
