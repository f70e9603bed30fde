/**
 * Reports the length of each queue and the age of its oldest message. Redis is queried on each metrics scrape.
 *
 * Only one consumer of a queue reports it, so that a sum over all workers is correct. That is the worker that joined
 * first, among those whose metrics are being scraped. Each worker therefore stores the time of its last scrape in
 * Redis.
 */
import { Leases } from '../../broker/leases/leases.ts';
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { SET_MEMBER_FIELD } from '../../broker/leases/scripts.ts';
import { oldestIn } from '../../broker/places/oldest.ts';
import { Places } from '../../broker/places/places.ts';
import type { RedisCommand, RedisPort } from '../../redis/base/port.ts';

export interface QueueWatchOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly prioritySteps: readonly number[];
  /**
   * Returns the id under which this worker is registered in Redis. If omitted, the worker reports all its queues
   * without coordinating with other workers.
   */
  readonly instance?: () => string;
}

export interface QueueStats {
  readonly length: number;
  /** How many of the messages in `length` are waiting for a limit or for fair scheduling. */
  readonly limited: number;
  /** Null if messages wait, and nothing is known about their age. */
  readonly oldestSeconds: number | null;
}

/** The field in a worker's Redis hash that stores the time of its last metrics scrape, in Unix seconds. */
const SCRAPED_AT_FIELD = 'metrics_at';
/**
 * A worker that has not been scraped for this long is no longer chosen to report queues. Prometheus scrapes at least
 * once a minute.
 */
const MAX_SCRAPE_AGE_SECONDS = 300;

export class QueueWatch {
  readonly #options: QueueWatchOptions;
  readonly #places: Places;

  constructor(options: QueueWatchOptions) {
    this.#options = options;
    this.#places = new Places(options.redis, options);
  }

  /**
   * Returns the statistics of each queue, except for queues that another worker reports. A key that is not a list
   * counts as an empty queue. Rejects while Redis is unreachable.
   */
  async collect(consumed: readonly string[]): Promise<Map<string, QueueStats>> {
    const counts = await this.#places.countBacklogs(await this.#queuesToReport(consumed));
    const figures = [...counts].map(async ([queue, { queued, limited }]) => {
      const oldest = queued + limited === 0 ? null : await oldestIn(this.#options.redis, this.#options, queue);
      const isKnown = queued + limited === 0 || (oldest !== null && (oldest.isExact || oldest.seconds > 0));
      return [
        queue,
        { length: queued + limited, limited, oldestSeconds: isKnown ? (oldest?.seconds ?? 0) : null },
      ] as const;
    });
    return new Map(await Promise.all(figures));
  }

  /** Returns the queues that this worker is responsible for reporting. */
  async #queuesToReport(queues: readonly string[]): Promise<readonly string[]> {
    const { redis, keys, instance: instanceOf } = this.#options;
    const instance = instanceOf?.();
    if (instance === undefined) return queues;
    const [time, ...consumers] = await redis.pipeline([
      ['TIME'],
      ...queues.map((queue): RedisCommand => ['ZRANGE', keys.consumers(queue), 0, -1]),
    ]);
    const now = Array.isArray(time) ? Number(time[0]) : 0;
    const { livenessOf } = await Leases.of(redis).read(keys);
    const liveConsumers = consumers.map((found) =>
      Array.isArray(found) ? found.map(String).filter((other) => livenessOf(other) === 'alive') : [],
    );
    // Each queue is reported by its oldest consumer whose metrics are being scraped. Find the live consumers that are
    // older than this worker: worker ids (`instance`) sort by creation time.
    const before = [...new Set(liveConsumers.flat())].filter((other) => other < instance);
    await SET_MEMBER_FIELD.run(redis, keys, keys.member(instance), SCRAPED_AT_FIELD, now);
    const scrapedAt = await redis.pipeline(before.map((other) => ['HGET', keys.member(other), SCRAPED_AT_FIELD]));
    const reporters = new Set(before.filter((_, i) => Number(scrapedAt[i] ?? 0) > now - MAX_SCRAPE_AGE_SECONDS));
    return queues.filter((_, i) => liveConsumers[i]?.some((other) => reporters.has(other)) !== true);
  }
}
