/**
 * Results in Redis, key for key and byte for byte where Python's members keep theirs.
 * Counterpart: celery/backends/redis.py (RedisBackend), 5.6.3.
 * Invariants: a stored SUCCESS is never overwritten (result-writer.ts); what is stored is also published, the same bytes.
 * `result_persistent` has no effect on Redis, as in Celery.
 */
import { BackendError, ConfigError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { ResultRecord, TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE, READY_STATES, SUCCESS } from '../../protocol/states.ts';
import type { RedisPort, SubscriberPort } from '../../redis/base/port.ts';
import { Batcher } from '../../util/async/batcher.ts';
import type { Backend, StoredMetas, StoreOptions } from '../backend.ts';
import { RedisChords } from './redis-chords.ts';
import { RedisGroups } from './redis-groups.ts';
import { RedisKeyValue } from './redis-key-value.ts';
import type { ResultKeys } from './keys.ts';
import type { WaitOptions } from '../awaited-results.ts';
import { MetaCache } from '../meta-cache.ts';
import { type MetaCodec, pendingMeta } from '../meta-codec.ts';
import { type Patience, patiently } from './retrying-reads.ts';
import { ResultWaiter } from './result-waiter.ts';
import { ResultWriter } from './result-writer.ts';
import { retryPolicy, type RetrySettings } from '../retry-policy.ts';

/** Celery: `result_expires` defaults to a day. */
const DAY_SECONDS = 86_400;
/** Metas in one MGET or DEL: they may be large, and Redis serves nobody else meanwhile. */
const CHUNK = 200;

export interface RedisBackendOptions {
  /** Connected by whoever opened it, closed with the backend. */
  readonly redis: RedisPort;
  /** The same connection for results, groups and chords, where these wait for replicas. @defaultValue `redis` */
  readonly resultWrites?: RedisPort;
  /** A connection of its own for waiting; opened with the first wait, closed with the backend. */
  readonly openSubscriber: () => SubscriberPort;
  readonly codec: MetaCodec;
  readonly keys: ResultKeys;
  readonly logger: Logger;
  /** `result_expires`: whole seconds, a fraction is cut; 0 or null: for ever. @defaultValue 86400 */
  readonly expiresSeconds?: number | null;
  /** `result_failure_expires`, of tasks that failed; 0: for ever. @defaultValue as `expiresSeconds` */
  readonly failureExpiresSeconds?: number | null;
  /** `result_chord_expires`, of the counters of chords; 0: for ever. @defaultValue as `expiresSeconds` */
  readonly chordExpiresSeconds?: number | null;
  readonly retry?: RetrySettings;
  /** `result_cache_max`: successes kept in memory once they were read; 0: all, -1: none. @defaultValue -1 */
  readonly cacheMax?: number;
  /** `result_chord_ordered`: header results in the header's order, else in that of their ends. @defaultValue true */
  readonly chordOrdered?: boolean;
  /** How long whoever completes a chord keeps others from it. Milliseconds. @defaultValue 20000 */
  readonly chordLockMs?: number;
  /** True in a worker: results are kept until they are written, however long Redis is away. @defaultValue false */
  readonly keepForEver?: boolean;
  /** How long `close` waits for what is pending. Milliseconds. @defaultValue 10000 */
  readonly closeTimeoutMs?: number;
}

export class RedisBackend implements Backend {
  readonly isEnabled = true;
  readonly values: RedisKeyValue;
  readonly chords: RedisChords;
  readonly groups: RedisGroups;
  readonly metas: StoredMetas;
  readonly #options: RedisBackendOptions;
  readonly #expiresSeconds: number;
  readonly #failureExpiresSeconds: number;
  readonly #writer: ResultWriter;
  readonly #waiter: ResultWaiter<TaskMeta>;
  readonly #reader: Batcher<string, Buffer | null>;
  readonly #deleter: Batcher<string, null>;
  readonly #cache: MetaCache;
  readonly #closing = new AbortController();

  /** Throws ConfigError for a time to live that is none. */
  constructor(options: RedisBackendOptions) {
    const { redis, resultWrites = redis, codec, keys, logger, openSubscriber } = options;
    this.#options = options;
    const { expiresSeconds = DAY_SECONDS, failureExpiresSeconds, chordExpiresSeconds } = options;
    this.#expiresSeconds = wholeSeconds(expiresSeconds, 'result_expires');
    this.#failureExpiresSeconds = wholeSeconds(failureExpiresSeconds ?? expiresSeconds, 'result_failure_expires');
    const chordExpires = wholeSeconds(chordExpiresSeconds ?? expiresSeconds, 'result_chord_expires');
    this.#cache = new MetaCache(options.cacheMax ?? -1);
    this.#writer = new ResultWriter({
      redis: resultWrites,
      logger,
      retry: retryPolicy(options.retry, options.keepForEver),
      statusOf: (stored) => codec.statusOf(stored),
    });
    const patience: Patience = { redis, retry: retryPolicy(options.retry), signal: this.#closing.signal };
    this.values = new RedisKeyValue(redis, patience);
    // Read as a result too, so never kept for less.
    const headerExpiresSeconds =
      chordExpires === 0 || this.#expiresSeconds === 0 ? 0 : Math.max(chordExpires, this.#expiresSeconds);
    this.groups = new RedisGroups({
      redis: resultWrites,
      keys,
      codec,
      patience,
      expiresSeconds: this.#expiresSeconds,
      headerExpiresSeconds,
    });
    this.chords = new RedisChords({
      redis: resultWrites,
      keys,
      codec,
      // A part that is not counted is a body that never runs.
      patience: { ...patience, retry: retryPolicy(options.retry, options.keepForEver) },
      expiresSeconds: chordExpires,
      headerExpiresSeconds,
      ...(options.chordOrdered === undefined ? {} : { ordered: options.chordOrdered }),
      ...(options.chordLockMs === undefined ? {} : { lockMs: options.chordLockMs }),
    });
    this.metas = {
      key: (taskId) => keys.task(taskId),
      read: (taskId, payload) => this.#decode(taskId, payload),
    };
    this.#reader = new Batcher({
      maxItems: CHUNK,
      run: (ids) => patiently('results not read', patience, () => this.#read(ids)),
    });
    this.#deleter = new Batcher({
      maxItems: CHUNK,
      run: (ids) => patiently('results not deleted', patience, () => this.#delete(ids)),
    });
    this.#waiter = new ResultWaiter<TaskMeta>({
      keys,
      logger,
      openSubscriber,
      decode: (payload) => codec.decode(payload),
      fetchMany: (ids) => this.fetchMany(ids),
    });
  }

  get displayUrl(): string {
    return this.#options.redis.displayUrl;
  }

  get redis(): RedisPort {
    return this.#options.redis;
  }

  /** Records stored but not durable yet: how far Redis is behind. */
  get pendingStores(): number {
    return this.#writer.pending;
  }

  store(record: ResultRecord, options?: StoreOptions): Promise<void> {
    const { codec, keys } = this.#options;
    const { taskId, state } = record;
    try {
      return this.#writer.write({
        key: keys.task(taskId),
        value: codec.encode(record, options?.serializer),
        expiresSeconds:
          options?.expiresSeconds === undefined
            ? this.#lifetimeOf(state)
            : wholeSeconds(options.expiresSeconds, 'expiresSeconds'),
        isReady: READY_STATES.has(state),
        isSuccess: state === SUCCESS,
        onlyIfWaiting: options?.onlyIfWaiting ?? false,
        taskId,
        state,
      });
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new BackendError(String(error)));
    }
  }

  #lifetimeOf(state: string): number {
    return state === FAILURE ? this.#failureExpiresSeconds : this.#expiresSeconds;
  }

  async fetch(taskId: string): Promise<TaskMeta> {
    // An id that is none must not fail those it would be read with.
    this.#options.keys.task(taskId);
    return this.#cache.get(taskId) ?? this.#decode(taskId, await this.#reader.add(taskId));
  }

  async fetchMany(taskIds: readonly string[]): Promise<(TaskMeta | Error)[]> {
    for (const taskId of taskIds) this.#options.keys.task(taskId);
    return Promise.all(taskIds.map(async (taskId) => this.#cache.get(taskId) ?? this.#fetchOne(taskId)));
  }

  async #fetchOne(taskId: string): Promise<TaskMeta | Error> {
    const payload = await this.#reader.add(taskId);
    try {
      return await this.#decode(taskId, payload);
    } catch (error) {
      return error instanceof Error ? error : new BackendError(String(error));
    }
  }

  async wait(taskId: string, options: WaitOptions<TaskMeta> = {}): Promise<TaskMeta> {
    return this.#cache.get(taskId) ?? this.#cache.keep(taskId, await this.#waiter.wait(taskId, options));
  }

  watch(taskIds: readonly string[], onReady: (meta: TaskMeta) => void): () => void {
    return this.#waiter.watch(taskIds, onReady);
  }

  async forget(taskId: string): Promise<void> {
    this.#options.keys.task(taskId);
    this.#cache.forget(taskId);
    await this.#deleter.add(taskId);
  }

  async close(): Promise<void> {
    await this.#writer.close(this.#options.closeTimeoutMs);
    this.#closing.abort();
    const { redis } = this.#options;
    // A graceful close waits for replies, which a connection that is away will not give.
    if (!redis.isReady) redis.destroy();
    await Promise.all([this.#waiter.close(), redis.close()]);
  }

  async #read(taskIds: readonly string[]): Promise<(Buffer | null)[]> {
    const { keys, redis } = this.#options;
    const [only] = taskIds;
    // MGET takes a key of another type for a missing one; GET says so.
    if (taskIds.length === 1 && only !== undefined) {
      return [(await redis.commandBuffers('GET', keys.task(only))) as Buffer | null];
    }
    return (await redis.commandBuffers('MGET', ...taskIds.map((id) => keys.task(id)))) as (Buffer | null)[];
  }

  async #delete(taskIds: readonly string[]): Promise<null[]> {
    const { keys, redis } = this.#options;
    await redis.command('DEL', ...taskIds.map((id) => keys.task(id)));
    return taskIds.map(() => null);
  }

  async #decode(taskId: string, payload: Buffer | null): Promise<TaskMeta> {
    if (payload === null || payload.length === 0) return pendingMeta(taskId);
    return this.#cache.keep(taskId, await this.#options.codec.decode(payload));
  }
}

/** Celery: `prepare_expires(type=int)`, and SETEX only when it is not 0. */
function wholeSeconds(seconds: number | null, setting: string): number {
  if (seconds === null) return 0;
  const whole = Math.trunc(seconds);
  if (!Number.isSafeInteger(whole) || whole < 0) {
    throw new ConfigError(`${setting} must be seconds from 0 on, or null: ${seconds}`);
  }
  return whole;
}
