/** Caches the leases briefly, because each read of a running job asks whether its worker has died. */
import { Leases, type LeaseReading } from '../../../../broker/leases/leases.ts';
import type { BrokerKeys } from '../../../../broker/base/keys.ts';
import type { RedisPort } from '../../../../redis/base/port.ts';
import { sleep } from '../../../../util/async/sleep.ts';

const CACHE_MS = 500;
/**
 * Maximum wait for a connection, so that an unreachable broker does not block a caller that only wants a job's status.
 */
const CONNECT_MS = 1000;
/** Maximum number of dead worker processes to remember. Each one died while it was running a job. */
const MAX_MISSED = 10_000;

export class Members {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #leases: Leases;
  #known: Promise<LeaseReading | null> | undefined;
  #readAt = -Infinity;
  /**
   * Ids of worker processes that were still absent after the list of live workers was reloaded to look for them. They
   * do not trigger another reload.
   */
  readonly #missed = new Set<string>();

  constructor(redis: RedisPort, keys: BrokerKeys, leaseSeconds: number) {
    this.#redis = redis;
    this.#keys = keys;
    this.#leases = Leases.of(redis, leaseSeconds);
    redis.on('lost', () => (this.#known = undefined));
  }

  /**
   * Returns those of `instances` that are not known to be dead, or null if the broker is unreachable. If the cache calls
   * one dead for the first time, it is reloaded, because that worker may have just started.
   */
  async liveInstances(instances: readonly string[]): Promise<ReadonlySet<string> | null> {
    let known = await this.#recent();
    const isDead = (instance: string): boolean => known?.livenessOf(instance) === 'dead';
    if (instances.some((instance) => isDead(instance) && !this.#missed.has(instance))) {
      known = await this.#reload();
      if (this.#missed.size > MAX_MISSED) this.#missed.clear();
      for (const instance of instances.filter(isDead)) this.#missed.add(instance);
    }
    return known && new Set(instances.filter((instance) => !isDead(instance)));
  }

  #recent(): Promise<LeaseReading | null> {
    const before = this.#known;
    const ageMs = performance.now() - this.#readAt;
    if (before !== undefined && ageMs <= CACHE_MS) return before;
    const latest = this.#reload();
    // If the cached list is only slightly stale, return it while the reload runs in the background.
    return before !== undefined && ageMs < 2 * CACHE_MS ? before : latest;
  }

  #reload(): Promise<LeaseReading | null> {
    this.#readAt = performance.now();
    this.#known = this.#read().catch(() => null);
    return this.#known;
  }

  async #read(): Promise<LeaseReading | null> {
    const redis = this.#redis;
    if (!redis.isReady) await Promise.race([redis.connect(), sleep(CONNECT_MS)]);
    return redis.isReady ? this.#leases.read(this.#keys) : null;
  }
}
