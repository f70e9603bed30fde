/** Tracks whether the broker or the result server may evict keys. Their policies can change while a worker runs. */
import type { RedisPort } from '../../redis/base/port.ts';
import type { Eviction } from '../../redis/connection/server-info.ts';
import { readMemory } from '../../redis/memory/usage.ts';

export class EvictionWatch {
  readonly #latest = new Map<RedisPort, Eviction>();
  /** A read waits for the end of an outage, so each server gets one at a time. */
  readonly #reading = new Set<RedisPort>();

  /** True if a server evicts keys or hides its policy. Undefined before the first reading. */
  get mayEvict(): boolean | undefined {
    return this.#latest.size === 0 ? undefined : [...this.#latest.values()].some((eviction) => eviction !== 'safe');
  }

  /** Reads the policies. A server that fails keeps its last reading. Never rejects. */
  async refresh(servers: readonly RedisPort[]): Promise<void> {
    await Promise.allSettled(servers.filter((redis) => !this.#reading.has(redis)).map((redis) => this.#read(redis)));
  }

  async #read(redis: RedisPort): Promise<void> {
    this.#reading.add(redis);
    const { eviction } = await readMemory(redis).finally(() => this.#reading.delete(redis));
    this.#latest.set(redis, eviction);
  }
}
