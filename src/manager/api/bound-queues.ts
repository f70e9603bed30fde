/**
 * Caches the names of the queues that are bound to an exchange, because finding them requires a scan of all Redis keys.
 */
import { boundQueues } from '../../broker/admin/bound-queues.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import type { RedisPort } from '../../redis/base/port.ts';

const MIN_CACHE_MS = 5000;
/** By default, the result of a scan is cached for this multiple of the scan's duration. */
const CACHE_FACTOR = 50;

export class BoundQueues {
  readonly #redis: RedisPort;
  readonly #config: Config;
  readonly #cacheFactor: number;
  #cached: Promise<readonly string[]> | undefined;
  #freshUntil = -Infinity;

  constructor(redis: RedisPort, config: Config, cacheFactor = CACHE_FACTOR) {
    this.#cacheFactor = cacheFactor;
    this.#redis = redis;
    this.#config = config;
  }

  /** Returns the names of the bound queues, from the cache unless it has expired. */
  names(): Promise<readonly string[]> {
    if (this.#cached === undefined || performance.now() > this.#freshUntil) {
      this.#freshUntil = Infinity;
      this.#cached = this.#scan();
      this.#cached.catch(() => (this.#cached = undefined));
    }
    return this.#cached;
  }

  async #scan(): Promise<readonly string[]> {
    const startedAt = performance.now();
    const { keys } = brokerSettings(this.#config, 'read');
    const queues = await boundQueues(this.#redis, keys, this.#config);
    const now = performance.now();
    this.#freshUntil = now + Math.max(MIN_CACHE_MS, (now - startedAt) * this.#cacheFactor);
    return queues;
  }
}
