/** Stores checkpoints, progress and throttles in Redis. The keys have no prefix, except on Redis Cluster. */
import { randomUUID } from 'node:crypto';
import { inHashSlotOf } from '../../redis/base/hash-tag.ts';
import { clusterPrefixOf, type RedisPort } from '../../redis/base/port.ts';
import { Outbox } from '../../redis/connection/outbox.ts';
import type { KeyValue } from '../key-value.ts';
import type { ProgressAction, ProgressAddress, StoredProgress } from '../progress.ts';
import { NO_RETRIES } from '../retry-policy.ts';
import { type RetryContext, withRetries } from './retrying-reads.ts';
import { APPEND_ONCE, PROGRESS, RESERVE_RATE } from './scripts.ts';
import * as reply from '../../redis/scripting/reply.ts';

export class RedisKeyValue implements KeyValue {
  readonly #redis: RedisPort;
  readonly #outbox: Outbox;
  readonly #retryContext: RetryContext;
  #withoutRetries: KeyValue | undefined;

  constructor(redis: RedisPort, retryContext: RetryContext) {
    this.#redis = redis;
    this.#outbox = new Outbox(redis);
    this.#retryContext = retryContext;
  }

  withoutRetries(): KeyValue {
    return (this.#withoutRetries ??= new RedisKeyValue(this.#redis, { ...this.#retryContext, retry: NO_RETRIES }));
  }

  isShared(): Promise<boolean> {
    return this.#run('the kind of server not read', async () => (this.#redis.clusterPrefix ?? '') === '');
  }

  async get(key: string): Promise<string | null> {
    return (await this.#run(`${key} not read`, (fullKey) => this.#redis.command('GET', fullKey(key)))) as string | null;
  }

  async set(key: string, value: string, expiresSeconds: number): Promise<void> {
    await this.#run(`${key} not written`, (fullKey) =>
      this.#redis.command('SET', fullKey(key), value, 'EX', expiresSeconds),
    );
  }

  progress(address: ProgressAddress, action: ProgressAction): Promise<StoredProgress> {
    const { key, hash, keptWith = hash, flags = [] } = address;
    return this.#run(
      `${key} not ${action.kind === 'read' || action.kind === 'pick' ? 'read' : 'written'}`,
      (fullKey) => {
        const applying = PROGRESS.run(this.#outbox, [key, hash, keptWith, ...flags].map(fullKey), address, action);
        // A handler need not await its checkpoint, and may keep the tick from ending.
        if (action.kind === 'write' && !action.keepsCheckpoint) this.#outbox.flush();
        return applying;
      },
    );
  }

  async getFields(hash: string): Promise<Readonly<Record<string, string>>> {
    const flat = await this.#run(`${hash} not read`, (fullKey) => this.#redis.command('HGETALL', fullKey(hash)));
    return Object.fromEntries(reply.pairs(flat));
  }

  async delete(...keys: string[]): Promise<void> {
    if (keys.length === 0) return;
    await this.#run(`${keys.join(', ')} not deleted`, (fullKey) => this.#redis.command('DEL', ...keys.map(fullKey)));
  }

  async getMany(keys: readonly string[]): Promise<(string | null)[]> {
    const what = `${keys.join(', ')} not read`;
    return (await this.#run(what, (fullKey) => this.#redis.command('MGET', ...keys.map(fullKey)))) as (string | null)[];
  }

  async append(key: string, texts: readonly string[], keep: number, expiresSeconds: number): Promise<void> {
    const marker = `${key}:${randomUUID()}`;
    await this.#run(`${key} not written`, async (fullKey) => {
      await APPEND_ONCE.run(this.#redis, fullKey(key), fullKey(marker), texts, keep, expiresSeconds);
      // The script created the marker key so that a retry after a lost reply would not append the strings twice. The
      // reply has arrived, so delete the marker. A failure is harmless, because the marker expires after an hour.
      this.#redis.command('DEL', fullKey(marker)).catch(() => undefined);
    });
  }

  /**
   * If the reply is lost, the retry counts against the rate limit a second time. That delays callers, but never exceeds
   * the rate.
   */
  async takeTurn(key: string, limit: number, perSeconds: number): Promise<number> {
    return this.#run(`${key} not written`, (fullKey) => RESERVE_RATE.run(this.#redis, fullKey(key), limit, perSeconds));
  }

  /** Runs a Redis operation with retries. `operation` receives a function that maps a key to its full name in Redis. */
  #run<T>(what: string, operation: (fullKey: (key: string) => string) => Promise<T>): Promise<T> {
    const runWith = (prefix: string): Promise<T> => operation((key) => inHashSlotOf(prefix, key));
    return withRetries(what, this.#retryContext, () => {
      const { clusterPrefix = null } = this.#redis;
      return clusterPrefix === null ? clusterPrefixOf(this.#redis).then(runWith) : runWith(clusterPrefix);
    });
  }
}
