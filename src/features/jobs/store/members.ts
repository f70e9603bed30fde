/**
 * Determines which worker processes are alive, to distinguish a running job from a job whose worker died. Each worker
 * keeps renewing a lease (an expiry time) in Redis. The list is cached briefly.
 *
 * After a Redis outage all leases have expired, so the result is "unknown" until live workers have had time to renew
 * them.
 */
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { sleep } from '../../../util/async/sleep.ts';

const CACHE_MS = 500;
/**
 * Maximum wait for a connection, so that an unreachable broker does not block a caller that only wants a job's status.
 */
const CONNECT_MS = 1000;
const STALL_MS = 2000;
/** Maximum number of dead worker processes to remember. Each one died while it was running a job. */
const MAX_MISSED = 10_000;

export class Members {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #leaseMs: number;
  #known: Promise<ReadonlySet<string> | null> | undefined;
  #readAt = -Infinity;
  /**
   * Ids of worker processes that were still absent after the list of live workers was reloaded to look for them. They
   * do not trigger another reload.
   */
  readonly #missed = new Set<string>();
  /**
   * Time (`performance.now()`) at which the last known Redis outage ended. Undefined until the server's uptime has been
   * read.
   */
  #recoveredAt: number | undefined;

  constructor(redis: RedisPort, keys: BrokerKeys, leaseSeconds: number) {
    this.#redis = redis;
    this.#keys = keys;
    this.#leaseMs = leaseSeconds * 1000;
    let isLost = false;
    redis.on('lost', () => {
      isLost = true;
      this.#known = undefined;
    });
    redis.on('ready', () => {
      if (isLost) this.#recoveredAt = performance.now();
    });
  }

  /**
   * Returns the ids of the worker processes that are alive according to Redis, or null if that is unknown.
   *
   * @param instances - the ids that the caller is interested in. If one is missing from the cached list, the list is
   * reloaded, because that worker may have just started.
   */
  async liveInstances(instances: readonly string[]): Promise<ReadonlySet<string> | null> {
    const known = await this.#recent();
    const missing = known === null ? [] : instances.filter((instance) => !known.has(instance));
    if (missing.every((instance) => this.#missed.has(instance))) return known;
    const latest = await this.#reload();
    if (this.#missed.size > MAX_MISSED) this.#missed.clear();
    if (latest !== null) for (const instance of missing) if (!latest.has(instance)) this.#missed.add(instance);
    return latest;
  }

  #recent(): Promise<ReadonlySet<string> | null> {
    const before = this.#known;
    const ageMs = performance.now() - this.#readAt;
    if (before !== undefined && ageMs <= CACHE_MS) return before;
    const latest = this.#reload();
    // If the cached list is only slightly stale, return it while the reload runs in the background.
    return before !== undefined && ageMs < 2 * CACHE_MS ? before : latest;
  }

  #reload(): Promise<ReadonlySet<string> | null> {
    this.#readAt = performance.now();
    this.#known = this.#read().catch(() => null);
    return this.#known;
  }

  async #read(): Promise<ReadonlySet<string> | null> {
    const redis = this.#redis;
    if (!redis.isReady) await Promise.race([redis.connect(), sleep(CONNECT_MS)]);
    if (!redis.isReady) return null;
    this.#recoveredAt ??= performance.now() - (await uptimeMs(redis));
    const sentAt = performance.now();
    const [time, scores] = await redis.pipeline([['TIME'], ['ZRANGE', this.#keys.members, 0, -1, 'WITHSCORES']]);
    // If Redis took this long to reply, it was stalled and could not process the workers' heartbeats either, so live
    // workers may look dead. Treat that like an outage that just ended: return null (unknown) until they have had time
    // to renew.
    if (performance.now() - sentAt > STALL_MS) this.#recoveredAt = performance.now();
    if (performance.now() - this.#recoveredAt < this.#leaseMs || !Array.isArray(time) || !Array.isArray(scores))
      return null;
    const now = Number(time[0]);
    const liveInstances = new Set<string>();
    for (let i = 0; i + 1 < scores.length; i += 2)
      if (Number(scores[i + 1]) > now) liveInstances.add(String(scores[i]));
    return liveInstances;
  }
}

/**
 * Returns the uptime of the Redis server, or Infinity if it is not available (the Redis user may lack permission for
 * INFO).
 */
async function uptimeMs(redis: RedisPort): Promise<number> {
  const [info] = await redis.pipeline([['INFO', 'server']]);
  const [, seconds] = /^uptime_in_seconds:(\d+)/mu.exec(String(info)) ?? [];
  return seconds === undefined ? Infinity : Number(seconds) * 1000;
}
