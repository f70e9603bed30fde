/** Stores checkpoints, progress and throttles in Redis. The keys have no prefix, except on Redis Cluster. */
import { inSlotOf } from '../../redis/base/hash-tag.ts';
import { clusterPrefixOf, type RedisCommand, type RedisPort } from '../../redis/base/port.ts';
import type { KeyValue } from '../key-value.ts';
import { type Patience, patiently } from './retrying-reads.ts';
import { TAKE_TURN } from './scripts.ts';

export class RedisKeyValue implements KeyValue {
  readonly #redis: RedisPort;
  readonly #patience: Patience;

  constructor(redis: RedisPort, patience: Patience) {
    this.#redis = redis;
    this.#patience = patience;
  }

  async get(key: string): Promise<string | null> {
    return (await this.#do(`${key} not read`, (at) => this.#redis.command('GET', at(key)))) as string | null;
  }

  async set(key: string, value: string, expiresSeconds: number): Promise<void> {
    await this.#do(`${key} not written`, (at) => this.#redis.command('SET', at(key), value, 'EX', expiresSeconds));
  }

  async setWithFields(
    key: string,
    value: string,
    hash: string,
    fields: Readonly<Record<string, string>>,
    expiresSeconds: number,
  ): Promise<void> {
    const pairs = Object.entries(fields).flat();
    await this.#do(`${key} not written`, (at) => {
      const commands: RedisCommand[] = [['SET', at(key), value, 'EX', expiresSeconds]];
      if (pairs.length > 0) commands.push(['HSET', at(hash), ...pairs], ['EXPIRE', at(hash), expiresSeconds]);
      return this.#redis.transaction(commands);
    });
  }

  async getFields(hash: string): Promise<Readonly<Record<string, string>>> {
    const flat = (await this.#do(`${hash} not read`, (at) => this.#redis.command('HGETALL', at(hash)))) as string[];
    return Object.fromEntries(flat.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1] as string]] : [])));
  }

  async delete(...keys: string[]): Promise<void> {
    if (keys.length === 0) return;
    await this.#do(`${keys.join(', ')} not deleted`, (at) => this.#redis.command('DEL', ...keys.map(at)));
  }

  async getMany(keys: readonly string[]): Promise<(string | null)[]> {
    const what = `${keys.join(', ')} not read`;
    return (await this.#do(what, (at) => this.#redis.command('MGET', ...keys.map(at)))) as (string | null)[];
  }

  async append(key: string, texts: readonly string[], keep: number, expiresSeconds: number): Promise<void> {
    await this.#do(`${key} not written`, (at) =>
      this.#redis.transaction([
        ['RPUSH', at(key), ...texts],
        ['LTRIM', at(key), -keep, -1],
        ['EXPIRE', at(key), expiresSeconds],
      ]),
    );
  }

  async takeTurn(key: string, limit: number, perSeconds: number): Promise<number> {
    return this.#do(`${key} not written`, (at) => TAKE_TURN.run(this.#redis, at(key), limit, perSeconds));
  }

  /** Runs a Redis operation with retries. `operation` receives a function that maps a key to its full name in Redis. */
  #do<T>(what: string, operation: (at: (key: string) => string) => Promise<T>): Promise<T> {
    return patiently(what, this.#patience, async () => {
      const prefix = this.#redis.clusterPrefix ?? (await clusterPrefixOf(this.#redis));
      return operation((key) => inSlotOf(prefix, key));
    });
  }
}
