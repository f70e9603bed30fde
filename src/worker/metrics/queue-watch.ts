/**
 * Counts the messages that wait in the queues, and tells how long the oldest has waited. Looks when somebody asks.
 *
 * Of the workers that consume a queue only one reports it, so that a sum over all workers is right: the one that joined
 * first. Workers whose metrics nobody reads take no part, so each notes in its member record when it was asked.
 *
 * Messages carry no time of sending. The age of the oldest is the time for which this worker has seen it at the head of
 * the queue: it starts at 0 with the first look, and is never too high.
 */
import type { BrokerKeys } from '../../broker/base/keys.ts';
import { NOTE } from '../../broker/leases/scripts.ts';
import { Places } from '../../broker/places/places.ts';
import type { RedisCommand, RedisPort } from '../../redis/base/port.ts';

export interface QueueWatchOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly prioritySteps: readonly number[];
  /** The instance id of this worker's lease. Without it, all queues are reported. */
  readonly instance?: () => string;
}

export interface QueueFigures {
  readonly length: number;
  /** Of these, how many wait for a limit or their turn. */
  readonly limited: number;
  readonly oldestSeconds: number;
}

interface Head {
  readonly tag: string;
  readonly since: number;
}

/** In a member record: when its metrics were last read, in Unix seconds. */
const ASKED_FIELD = 'metrics_at';
/** A worker that was not asked for so long takes no part any more. Prometheus asks each minute, or more often. */
const ASKED_SECONDS = 300;

/** Tells one message from the next. */
const TAG = /"delivery_tag": ?"([^"]+)"/u;

export class QueueWatch {
  readonly #options: QueueWatchOptions;
  readonly #places: Places;
  /** By queue and list. */
  readonly #heads = new Map<string, ReadonlyMap<string, Head>>();

  constructor(options: QueueWatchOptions) {
    this.#options = options;
    this.#places = new Places(options.redis, options);
  }

  /**
   * By queue, without those that another worker reports. A key that is no list counts as empty. Rejects while Redis is
   * away.
   */
  async look(consumed: readonly string[], now: number = Date.now() / 1000): Promise<Map<string, QueueFigures>> {
    const counts = await this.#places.count(await this.#ownOf(consumed));
    const figures = [...counts].map(async ([queue, { queued, limited }]) => {
      const oldestSeconds = await this.#oldestSeconds(queue, now);
      return [queue, { length: queued + limited, limited, oldestSeconds }] as const;
    });
    return new Map(await Promise.all(figures));
  }

  /** The queues that this worker reports. */
  async #ownOf(queues: readonly string[]): Promise<readonly string[]> {
    const { redis, keys, instance: instanceOf } = this.#options;
    const instance = instanceOf?.();
    if (instance === undefined) return queues;
    const [time, ...consumers] = await redis.pipeline([
      ['TIME'],
      ...queues.map((queue): RedisCommand => ['ZRANGE', keys.consumers(queue), 0, -1, 'WITHSCORES']),
    ]);
    const now = Array.isArray(time) ? Number(time[0]) : 0;
    const living = consumers.map((found) =>
      Array.isArray(found) ? found.filter((_, i) => i % 2 === 0 && Number(found[i + 1]) > now).map(String) : [],
    );
    // Instance ids sort by the time at which they were made.
    const before = [...new Set(living.flat())].filter((other) => other < instance);
    await NOTE.run(redis, keys, keys.member(instance), ASKED_FIELD, now);
    const asked = await redis.pipeline([
      ...before.map((other): RedisCommand => ['HGET', keys.member(other), ASKED_FIELD]),
    ]);
    const telling = new Set(before.filter((_, i) => Number(asked[i] ?? 0) > now - ASKED_SECONDS));
    return queues.filter((_, i) => living[i]?.some((other) => telling.has(other)) !== true);
  }

  async #oldestSeconds(queue: string, now: number): Promise<number> {
    const heads = new Map<string, Head>();
    for (const { list, raw } of await this.#places.heads(queue)) {
      const tag = TAG.exec(raw)?.[1] ?? raw;
      const known = this.#heads.get(queue)?.get(list);
      heads.set(list, known?.tag === tag ? known : { tag, since: now });
    }
    this.#heads.set(queue, heads);
    return Math.max(0, ...[...heads.values()].map(({ since }) => now - since));
  }
}
