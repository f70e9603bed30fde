/**
 * Which workers live, by their leases. This tells a running job from one whose worker died. The list is cached briefly.
 *
 * After an outage every lease has run out, so the answer is unknown until living workers have had time to renew theirs.
 */
import type { BrokerKeys } from '../broker/base/keys.ts';
import type { RedisPort } from '../redis/base/port.ts';
import { sleep } from '../util/async/sleep.ts';

const KNOWN_FOR_MS = 500;
/** A broker that is away must not hold up a caller that only wants a status. */
const CONNECT_MS = 1000;
const STILL_MS = 2000;
/** Each is a worker that died while it ran a job. */
const MOST_MISSED = 10_000;

export class Members {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;
  readonly #leaseMs: number;
  #known: Promise<ReadonlySet<string> | null> | undefined;
  #readAt = -Infinity;
  /** Instances that were missing from a list read after they were asked about. */
  readonly #missed = new Set<string>();
  /** When the last outage that we know of was over, by our clock; undefined before the server was asked since when it runs. */
  #backAt: number | undefined;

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
      if (isLost) this.#backAt = performance.now();
    });
  }

  /**
   * The instances whose lease has not run out; null if that is not known.
   *
   * @param asked - the instances in question. The list is read again for one that is missing, since it may have just joined.
   */
  async living(asked: readonly string[]): Promise<ReadonlySet<string> | null> {
    const known = await this.#recent();
    const missing = known === null ? [] : asked.filter((instance) => !known.has(instance));
    if (missing.every((instance) => this.#missed.has(instance))) return known;
    const latest = await this.#readAnew();
    if (this.#missed.size > MOST_MISSED) this.#missed.clear();
    if (latest !== null) for (const instance of missing) if (!latest.has(instance)) this.#missed.add(instance);
    return latest;
  }

  #recent(): Promise<ReadonlySet<string> | null> {
    const before = this.#known;
    const ageMs = performance.now() - this.#readAt;
    if (before !== undefined && ageMs <= KNOWN_FOR_MS) return before;
    const latest = this.#readAnew();
    // The caller that triggers a new read gets the previous list, if that is only slightly too old.
    return before !== undefined && ageMs < 2 * KNOWN_FOR_MS ? before : latest;
  }

  #readAnew(): Promise<ReadonlySet<string> | null> {
    this.#readAt = performance.now();
    this.#known = this.#read().catch(() => null);
    return this.#known;
  }

  async #read(): Promise<ReadonlySet<string> | null> {
    const redis = this.#redis;
    if (!redis.isReady) await Promise.race([redis.connect(), sleep(CONNECT_MS)]);
    if (!redis.isReady) return null;
    this.#backAt ??= performance.now() - (await uptimeMs(redis));
    const askedAt = performance.now();
    const [time, scores] = await redis.pipeline([['TIME'], ['ZRANGE', this.#keys.members, 0, -1, 'WITHSCORES']]);
    // A server that stood still took no renewals either.
    if (performance.now() - askedAt > STILL_MS) this.#backAt = performance.now();
    if (performance.now() - this.#backAt < this.#leaseMs || !Array.isArray(time) || !Array.isArray(scores)) return null;
    const now = Number(time[0]);
    const living = new Set<string>();
    for (let i = 0; i + 1 < scores.length; i += 2) if (Number(scores[i + 1]) > now) living.add(String(scores[i]));
    return living;
  }
}

/** Infinity where it is not told: a user of Redis may not be allowed to ask. */
async function uptimeMs(redis: RedisPort): Promise<number> {
  const [info] = await redis.pipeline([['INFO', 'server']]);
  const [, seconds] = /^uptime_in_seconds:(\d+)/mu.exec(String(info)) ?? [];
  return seconds === undefined ? Infinity : Number(seconds) * 1000;
}
