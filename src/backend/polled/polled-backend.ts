/**
 * Result backend for stores without pub/sub: SQL databases and Django's cache. It waits for results by polling.
 * Features that need Redis (checkpoints, throttles and chord completion locks) use the broker's Redis.
 */
import type { Config } from '../../config/config.ts';
import { BackendError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { ResultRecord, TaskMeta } from '../../protocol/result-meta.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import type { WaitOptions } from '../awaited-results.ts';
import type { Backend, OpenOptions, StoredMetas, StoreOptions } from '../backend.ts';
import { completionLockMs, type Chords } from '../chords.ts';
import type { Groups } from '../groups.ts';
import type { KeyValue } from '../key-value.ts';
import { MetaCache } from '../meta-cache.ts';
import { RedisKeyValue } from '../redis/redis-key-value.ts';
import { retryPolicy, unlimitedRetries } from '../retry-policy.ts';
import { CompletionLocks } from './completion-locks.ts';
import { Poller } from './poller.ts';

/** The backend methods that each store (SQL or Django's cache) implements itself. */
export type ResultStore = Pick<
  Backend,
  'displayUrl' | 'groups' | 'store' | 'fetchMany' | 'forget' | 'cleanup' | 'close'
>;

/**
 * The parts of a SQL or Django cache backend that need Redis, and so use the broker's: the key-value store
 * (checkpoints, throttles) and the locks that decide which worker sends a chord's body.
 */
export interface BrokerStorage {
  readonly values: KeyValue;
  readonly locks: CompletionLocks;
  /** Aborts pending retries. The connection stays open, because the app owns it. */
  close(): void;
}

export function openBrokerStorage(config: Config, { broker, retryForever }: OpenOptions): BrokerStorage {
  const closing = new AbortController();
  const redis = broker();
  const retryContext = { redis, retry: retryPolicy(config), signal: closing.signal };
  const prefix = config.brokerTransportOptions['global_keyprefix'];
  return {
    values: new RedisKeyValue(redis, retryContext),
    locks: new CompletionLocks({
      retryContext: retryForever === true ? { ...retryContext, retry: unlimitedRetries() } : retryContext,
      keyPrefix: typeof prefix === 'string' ? prefix : '',
      lockMs: completionLockMs(config),
    }),
    close: () => closing.abort(),
  };
}

export interface PolledBackendOptions {
  readonly results: ResultStore;
  readonly chords: Chords;
  readonly brokerStorage: BrokerStorage;
  readonly logger: Logger;
  readonly config: Config;
}

export class PolledBackend implements Backend {
  readonly isEnabled = true;
  readonly displayUrl: string;
  readonly values: KeyValue;
  readonly chords: Chords;
  readonly groups: Groups;
  readonly redis = null;
  readonly metas: StoredMetas = { key: notInRedis, read: notInRedis, writer: notInRedis };
  readonly #results: ResultStore;
  readonly #brokerStorage: BrokerStorage;
  readonly #cache: MetaCache;
  readonly #poller: Poller;

  constructor({ results, chords, brokerStorage, logger, config }: PolledBackendOptions) {
    this.displayUrl = results.displayUrl;
    this.values = brokerStorage.values;
    this.chords = chords;
    this.groups = results.groups;
    this.#results = results;
    this.#brokerStorage = brokerStorage;
    this.#cache = new MetaCache(config.resultCacheMax ?? 0);
    this.#poller = new Poller((ids) => this.fetchMany(ids), logger);
  }

  store(record: ResultRecord, options?: StoreOptions): Promise<void> {
    return this.#results.store(record, options);
  }

  async fetch(taskId: string): Promise<TaskMeta> {
    const [meta] = await this.fetchMany([taskId]);
    if (meta instanceof Error) throw meta;
    return meta as TaskMeta;
  }

  async fetchMany(taskIds: readonly string[], loadJson?: LoadJson): Promise<(TaskMeta | Error)[]> {
    if (loadJson !== undefined) return this.#results.fetchMany(taskIds, loadJson);
    const cached = taskIds.map((taskId) => this.#cache.get(taskId));
    const read = await this.#results.fetchMany(taskIds.filter((_, at) => cached[at] === undefined));
    let next = 0;
    return taskIds.map((taskId, at) => {
      const meta = cached[at] ?? (read[next++] as TaskMeta | Error);
      return meta instanceof Error ? meta : this.#cache.put(taskId, meta);
    });
  }

  wait(taskId: string, options?: WaitOptions<TaskMeta>): Promise<TaskMeta> {
    return this.#poller.wait(taskId, options);
  }

  watch(taskIds: readonly string[], onReady: (meta: TaskMeta) => void): () => void {
    return this.#poller.watch(taskIds, onReady);
  }

  forget(taskId: string): Promise<void> {
    this.#cache.forget(taskId);
    return this.#results.forget(taskId);
  }

  async cleanup(): Promise<void> {
    await this.#results.cleanup?.();
  }

  async close(): Promise<void> {
    this.#poller.close();
    await this.#results.close();
    this.#brokerStorage.close();
  }
}

function notInRedis(): never {
  throw new BackendError('these results are not in Redis');
}
