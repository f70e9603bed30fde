/**
 * The one rule for when a worker's heartbeats are overdue. Gossip, `ClusterState` and the manager all use it.
 * Counterpart: celery/events/state.py heartbeat_expires, 5.6.3.
 *
 * Differs from Celery, which waits for two intervals: one late heartbeat, or a slow Redis, does not make a worker
 * overdue.
 */

/** The interval in seconds that is assumed for a worker that has announced none. */
export const UNKNOWN_INTERVAL = 60;

const MAX_INTERVAL = 86_400;
const INTERVALS = 3;
const MIN_SILENCE_MS = 6000;
/** A Python worker waits for each round trip, and sends no heartbeat while it replies to a broadcast or takes a task. */
const ROUND_TRIPS = 10;
/** How long a slow round trip counts. */
const LATENCY_MEMORY_MS = 30_000;
/** A longer wait was an outage, or a stop of this process, and says nothing about the round trips after it. */
const MAX_LATENCY_MS = 10_000;

/** Returns the seconds between heartbeats that an event announces in `freq`, or null if that is not valid. */
export function intervalIn(freq: unknown): number | null {
  return typeof freq === 'number' && freq > 0 && freq <= MAX_INTERVAL ? freq : null;
}

/**
 * Returns how long a worker may be silent.
 * @param delayMs - from `RedisLatency`, if the observer measures it
 */
export function maxSilenceMs(intervalSeconds: number, delayMs = 0): number {
  return Math.max(MIN_SILENCE_MS, INTERVALS * intervalSeconds * 1000) + delayMs;
}

/** Remembers an observer's slowest recent round trip to Redis. */
export class RedisLatency {
  #peak = { ms: 0, atMs: 0 };

  record(ms: number, nowMs: number): void {
    if (ms >= this.#at(nowMs) && ms <= MAX_LATENCY_MS) this.#peak = { ms, atMs: nowMs };
  }

  /** Returns how long Redis may now delay a heartbeat or a reply. */
  delayMs(nowMs: number): number {
    return Math.round(ROUND_TRIPS * this.#at(nowMs));
  }

  #at(nowMs: number): number {
    return nowMs - this.#peak.atMs > LATENCY_MEMORY_MS ? 0 : this.#peak.ms;
  }
}
