/**
 * The Redis result backend. It uses the same keys and the same bytes as Celery's.
 * Counterpart: celery/backends/redis.py (RedisBackend), 5.6.3.
 * Invariants: a stored SUCCESS is never overwritten (result-writer.ts), and every stored value is also published
 * unchanged.
 * As in Celery, `result_persistent` has no effect on Redis.
 */
import type { Config } from '../../config/config.ts';
import { BackendError, ConfigError, RedisReplyError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { ResultRecord, TaskMeta } from '../../protocol/result-meta.ts';
import { FAILURE, READY_STATES, SUCCESS } from '../../protocol/states.ts';
import { warnIfEmptied } from '../../protocol/values/emptied.ts';
import type { LoadJson } from '../../protocol/serializers/json.ts';
import type { RedisPort, SubscriberPort } from '../../redis/base/port.ts';
import { Chunker } from '../../util/async/chunker.ts';
import type { Backend, StateWriter, StoredMetas, StoreOptions } from '../backend.ts';
import { completionLockMs } from '../chords.ts';
import { RedisChords } from './redis-chords.ts';
import { RedisGroups } from './redis-groups.ts';
import { RedisKeyValue } from './redis-key-value.ts';
import type { ResultKeys } from './keys.ts';
import type { WaitOptions } from '../awaited-results.ts';
import { MetaCache } from '../meta-cache.ts';
import { type MetaCodec, pendingMeta } from '../meta-codec.ts';
import { type RetryContext, withRetries } from './retrying-reads.ts';
import { ResultWaiter } from './result-waiter.ts';
import { checkSize, ResultWriter, type Write } from './result-writer.ts';
import { retryPolicy } from '../retry-policy.ts';
import { Republisher } from './republisher.ts';

/** Maximum number of keys per MGET or DEL. Results can be large, and Redis blocks other clients during a command. */
const CHUNK = 200;

export interface RedisBackendOptions {
  /** The Redis connection. The caller opens it, and `RedisBackend.close` closes it. */
  readonly redis: RedisPort;
  /** A wrapper of `redis` that waits for replicas, used to write results, groups and chords. @defaultValue `redis` */
  readonly resultWrites?: RedisPort;
  /** Opens the dedicated pub/sub connection. Called on the first wait; the backend closes the connection in `close`. */
  readonly openSubscriber: () => SubscriberPort;
  readonly codec: MetaCodec;
  readonly keys: ResultKeys;
  readonly logger: Logger;
  /** Provides the TTLs, the retry policy and the cache size. */
  readonly config: Config;
  /** The transport option `result_chord_ordered`: true keeps chord results in header order, false in completion order. */
  readonly chordOrdered: boolean;
  /** Retries writes forever, however long Redis is unreachable. Workers set this. @defaultValue false */
  readonly retryForever?: boolean;
  /** Maximum time in milliseconds that `close` waits for pending writes. @defaultValue 10000 */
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
  readonly #republisher: Republisher;
  readonly #waiter: ResultWaiter<TaskMeta>;
  readonly #reader: Chunker<string, Buffer | null>;
  readonly #deleter: Chunker<string, null>;
  readonly #cache: MetaCache;
  readonly #closing = new AbortController();

  /** @throws ConfigError if a TTL or the retry policy is invalid */
  constructor(options: RedisBackendOptions) {
    const { redis, resultWrites = redis, codec, keys, logger, config, openSubscriber } = options;
    this.#options = options;
    const { resultExpires, resultFailureExpires, resultChordExpires } = config;
    this.#expiresSeconds = wholeSeconds(resultExpires, 'result_expires');
    this.#failureExpiresSeconds = wholeSeconds(resultFailureExpires ?? resultExpires, 'result_failure_expires');
    const chordExpires = wholeSeconds(resultChordExpires ?? resultExpires, 'result_chord_expires');
    this.#cache = new MetaCache(config.resultCacheMax ?? 0);
    const writeRetry = retryPolicy(config, options.retryForever);
    this.#writer = new ResultWriter({
      redis: resultWrites,
      logger,
      retry: writeRetry,
      statusOf: (stored) => codec.statusOf(stored),
    });
    this.#republisher = new Republisher(redis, logger);
    const retryContext: RetryContext = { redis, retry: retryPolicy(config), signal: this.#closing.signal };
    this.values = new RedisKeyValue(redis, retryContext);
    // A chord's header is saved under the same key as a group result, and users can restore it as one. So it gets the
    // longer of the chord TTL and the result TTL (0 means no expiry).
    const headerExpiresSeconds =
      chordExpires === 0 || this.#expiresSeconds === 0 ? 0 : Math.max(chordExpires, this.#expiresSeconds);
    this.groups = new RedisGroups({
      redis: resultWrites,
      keys,
      codec,
      retryContext,
      writeRetry,
      expiresSeconds: this.#expiresSeconds,
      headerExpiresSeconds,
    });
    this.chords = new RedisChords({
      redis: resultWrites,
      keys,
      codec,
      // Use the retry policy of result writes (unlimited in a worker). If the worker gave up recording that a header
      // task has finished, the chord's body would never run.
      retryContext: { ...retryContext, retry: writeRetry },
      expiresSeconds: chordExpires,
      headerExpiresSeconds,
      isOrdered: options.chordOrdered,
      lockMs: completionLockMs(config),
    });
    const stateWriter: StateWriter = {
      redis: resultWrites,
      flushed: (taskId) => this.#writer.flushed(keys.task(taskId)),
      encode: (record, storeOptions) => this.#encode(record, storeOptions),
      stored: (state, isReceived) => this.#writer.stored(state, isReceived),
    };
    this.metas = {
      key: (taskId) => keys.task(taskId),
      read: (taskId, payload) => this.#decode(taskId, payload),
      writer: () => stateWriter,
    };
    this.#reader = new Chunker({
      maxItems: CHUNK,
      run: (ids) => withRetries('results not read', retryContext, () => this.#read(ids)),
    });
    this.#deleter = new Chunker({
      maxItems: CHUNK,
      run: (ids) => withRetries('results not deleted', retryContext, () => this.#delete(ids)),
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

  /** Number of results that were passed to `store` but are not yet written to Redis. */
  get pendingStores(): number {
    return this.#writer.pending;
  }

  store(record: ResultRecord, options?: StoreOptions): Promise<void> {
    try {
      return this.#writer.write(this.#encode(record, options));
    } catch (error) {
      return Promise.reject(error instanceof Error ? error : new BackendError(String(error)));
    }
  }

  #encode(record: ResultRecord, options?: StoreOptions): Write {
    const { codec, keys } = this.#options;
    const { taskId, state } = record;
    return checkSize({
      key: keys.task(taskId),
      value: warnIfEmptied(options?.owner, 'its result', () => codec.encode(record, options?.serializer)),
      expiresSeconds:
        options?.expiresSeconds === undefined
          ? this.#lifetimeOf(state)
          : wholeSeconds(options.expiresSeconds, 'expiresSeconds'),
      isReady: READY_STATES.has(state),
      isSuccess: state === SUCCESS,
      republisher: record.endsCanvas === true && READY_STATES.has(state) ? this.#republisher : undefined,
      onlyIfWaiting: options?.onlyIfWaiting ?? false,
      taskId,
      state,
    });
  }

  #lifetimeOf(state: string): number {
    return state === FAILURE ? this.#failureExpiresSeconds : this.#expiresSeconds;
  }

  async fetch(taskId: string): Promise<TaskMeta> {
    // Called only to validate the id: `keys.task` throws if it is empty or not a string. Concurrent reads are combined
    // into one MGET, and throwing there would fail the reads of other callers too.
    this.#options.keys.task(taskId);
    return this.#cache.get(taskId) ?? this.#decode(taskId, await this.#reader.add(taskId));
  }

  async fetchMany(taskIds: readonly string[], loadJson?: LoadJson): Promise<(TaskMeta | Error)[]> {
    for (const taskId of taskIds) this.#options.keys.task(taskId);
    if (loadJson !== undefined) return Promise.all(taskIds.map((taskId) => this.#fetchOne(taskId, loadJson)));
    return Promise.all(taskIds.map(async (taskId) => this.#cache.get(taskId) ?? this.#fetchOne(taskId)));
  }

  async #fetchOne(taskId: string, loadJson?: LoadJson): Promise<TaskMeta | Error> {
    const payload = await this.#reader.add(taskId).catch((error: unknown) => {
      if (isWrongType(error)) return error;
      throw error;
    });
    if (payload instanceof Error) return payload;
    try {
      return await this.#decode(taskId, payload, loadJson);
    } catch (error) {
      return error instanceof Error ? error : new BackendError(String(error));
    }
  }

  async wait(taskId: string, options: WaitOptions<TaskMeta> = {}): Promise<TaskMeta> {
    return this.#cache.get(taskId) ?? this.#cache.put(taskId, await this.#waiter.wait(taskId, options));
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
    await this.#republisher.flush();
    this.#closing.abort();
    const { redis } = this.#options;
    // `redis.close()` waits for the replies to pending commands, so it would hang while Redis is disconnected. In that
    // case, destroy the connection first.
    if (!redis.isReady) redis.destroy();
    await Promise.all([this.#waiter.close(), redis.close()]);
  }

  async #read(taskIds: readonly string[]): Promise<(Buffer | null)[]> {
    const { keys, redis } = this.#options;
    const [only] = taskIds;
    // Prefer GET for a single key. It reports a key of the wrong type as an error, whereas MGET treats it as missing.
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

  async #decode(taskId: string, payload: Buffer | null, loadJson?: LoadJson): Promise<TaskMeta> {
    if (payload === null || payload.length === 0) return pendingMeta(taskId);
    const meta = await this.#options.codec.decode(payload, loadJson);
    return loadJson === undefined ? this.#cache.put(taskId, meta) : meta;
  }
}

/** True if a read has failed because another program uses the key. */
function isWrongType(error: unknown): error is BackendError {
  return error instanceof BackendError && error.cause instanceof RedisReplyError && error.cause.reply === 'WRONGTYPE';
}

/**
 * Converts a TTL to whole seconds, like Celery's `prepare_expires(type=int)`. 0 means no expiry; Celery then skips
 * SETEX.
 */
function wholeSeconds(seconds: number | null, setting: string): number {
  if (seconds === null) return 0;
  const whole = Math.trunc(seconds);
  if (!Number.isSafeInteger(whole) || whole < 0) {
    throw new ConfigError(`${setting} must be a non-negative number of seconds, or null: ${seconds}`);
  }
  return whole;
}
