/** Queues that somebody has bound, remembered: looking for them is a walk through all keys. */
import { boundQueues } from '../../broker/admin/bound-queues.ts';
import { brokerSettings } from '../../broker/base/settings.ts';
import type { Config } from '../../config/config.ts';
import type { RedisPort } from '../../redis/base/port.ts';

/** The walk rests at least so long, and so many times as long as it took. */
const REST_MS = 5000;
const SHARE = 50;

export class BoundQueues {
  readonly #redis: RedisPort;
  readonly #config: Config;
  #found: Promise<readonly string[]> | undefined;
  #freshUntil = -Infinity;

  constructor(redis: RedisPort, config: Config) {
    this.#redis = redis;
    this.#config = config;
  }

  /** As they were a moment ago. */
  names(): Promise<readonly string[]> {
    if (this.#found === undefined || performance.now() > this.#freshUntil) {
      this.#freshUntil = Infinity;
      this.#found = this.#look();
      this.#found.catch(() => (this.#found = undefined));
    }
    return this.#found;
  }

  async #look(): Promise<readonly string[]> {
    const startedAt = performance.now();
    const { keys } = brokerSettings(this.#config, 'read');
    const queues = await boundQueues(this.#redis, keys, this.#config);
    const now = performance.now();
    this.#freshUntil = now + Math.max(REST_MS, (now - startedAt) * SHARE);
    return queues;
  }
}
