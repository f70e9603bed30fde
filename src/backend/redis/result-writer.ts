/**
 * Writes result metas to Redis in chunks, one script call per chunk. Writes from the same event loop iteration share a
 * chunk, and writes that arrive during a call form the next one, so chunks grow with load.
 * Counterpart: `store_result`, `ensure` and `_set` of celery/backends/base.py and redis.py, 5.6.3.
 *
 * Invariants: only one call is in flight, and retries go to the front of the queue, so the writes of a task are never
 * reordered. Each promise settles when its own record is stored or permanently rejected.
 *
 *   idle --write--> collecting --next tick--> sending --all settled--> idle (or collecting, if more writes arrived)
 *   sending --call failed, or Redis cannot write--> backing off --timer, reconnect or close--> sending
 *
 * During an outage, a task's new progress update replaces its queued one, so the number of running tasks bounds the
 * queue.
 *
 * Measured CPU time per record (Redis 7.0 and Node 20 on one noisy machine, 214-byte metas, chunks of 100):
 *
 *   method                                                   Redis    Node
 *   this script                                              6.1 us   4 us
 *   pipelined SETEX and PUBLISH, without the SUCCESS check   4.4 us   16 us
 *   Celery's GET, then MULTI SETEX PUBLISH EXEC, pipelined   6.3 us   32 us
 *
 * A call with 200 records blocks Redis for 0.9 ms.
 */
import { createHash } from 'node:crypto';
import { BackendError, RedisReplyError } from '../../errors.ts';
import { JSON_ONLY, type Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { SUCCESS, WAITING_STATES } from '../../protocol/states.ts';
import { pause } from '../../util/async/sleep.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { Outage } from './outage.ts';
import { withoutScript } from '../../redis/base/errors.ts';
import { isTransientReply, isFixableReply } from '../../redis/base/classify-error.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { retriesExhausted } from '../retry.ts';
import { STORE, type MetaToStore, type StoreReply } from './scripts.ts';
import type { Republisher } from './republisher.ts';

/** Redis's maximum string size (proto-max-bulk-len). Celery: `_MAX_STR_VALUE_SIZE`. */
const MAX_VALUE_BYTES = 512 * 1024 * 1024;

export interface Write extends Omit<MetaToStore, 'seenSha1'> {
  /**
   * True for a final state (SUCCESS, FAILURE, REVOKED). During an outage, final states always stay queued, whereas an
   * intermediate one is replaced by a newer one, or rejected if the buffer is full.
   */
  readonly isReady: boolean;
  readonly isSuccess: boolean;
  /** Receives the key if the record was stored and reached no subscriber. */
  readonly republisher?: Republisher | undefined;
  /** `taskId` and `state` are used only in error and log messages. */
  readonly taskId: string;
  readonly state: string;
}

export interface ResultWriterOptions {
  readonly redis: RedisPort;
  readonly logger: Logger;
  readonly retry: RetryPolicy;
  /** Returns the task state in a stored value. Rejects if the value cannot be decoded. */
  readonly statusOf: (stored: Buffer) => Promise<string>;
  /** Maximum number of records per call. Each blocks Redis for about 5 microseconds. @defaultValue 200 */
  readonly maxRecords?: number;
  /** Maximum number of bytes per call. A larger record is sent on its own. @defaultValue 1 MiB */
  readonly maxBytes?: number;
  /**
   * Buffer limit during an outage. Above it, intermediate states are rejected, but final states are still
   * queued.
   * @defaultValue 256 MiB
   */
  readonly maxWaitingBytes?: number;
}

interface PendingWrite extends Write {
  attempts: number;
  /** SHA1 of the stored value, once it has been decoded and found safe to overwrite. Empty until then. */
  seenSha1: string;
  isSettled: boolean;
  resolve: () => void;
  reject: (error: Error) => void;
}

interface Attempt {
  /** Writes to retry, in this order and before any newer write. */
  readonly toRetry: readonly PendingWrite[];
  /** The reason why Redis cannot accept writes right now, or null if it can. */
  readonly failure: string | null;
}

export class ResultWriter {
  readonly #options: Required<ResultWriterOptions>;
  #queue: PendingWrite[] = [];
  #sending: PendingWrite[] = [];
  #pending = 0;
  #pendingBytes = 0;
  #pumping: Promise<void> | null = null;
  readonly #outage: Outage;
  #wake: AbortController | null = null;
  #closed = false;
  #isAbandoned = false;
  #hasStored = false;
  /**
   * True if this writer had already stored a result when the current chunk was sent. A permission error from Redis then
   * means that access was revoked and may come back, so the write is retried.
   */
  #hadPermission = false;
  /** True once a failed PUBLISH was logged. It is logged only once, because every record would fail the same way. */
  #loggedUnpublished = false;

  constructor(options: ResultWriterOptions) {
    this.#options = { maxRecords: 200, maxBytes: 1024 * 1024, maxWaitingBytes: 256 * 1024 * 1024, ...options };
    this.#outage = new Outage({
      ...options,
      pending: () => this.#pending,
      giveUp: (reason) => this.#giveUp(reason),
      onReady: () => this.#wake?.abort(),
    });
  }

  /** Number of records that are not yet written. */
  get pending(): number {
    return this.#pending;
  }

  /**
   * Queues a record. Resolves when it is stored, or skipped because the stored state takes precedence. Rejects with
   * BackendError if Redis rejects it permanently, the retries are exhausted, or the writer is closed.
   */
  write(write: Write): Promise<void> {
    if (this.#closed) return notStored(write, 'the result backend is closed');
    this.#outage.onWrite();
    if (this.#outage.isActive && !write.isReady) {
      this.#dropSuperseded(write.key);
      if (this.#pendingBytes + write.value.length > this.#options.maxWaitingBytes) {
        return notStored(write, `${this.#pendingBytes} bytes of results are already waiting for Redis`);
      }
    }
    return new Promise<void>((resolve, reject) => {
      const { key, value, expiresSeconds, isReady, isSuccess, onlyIfWaiting, taskId, state } = write;
      // Copy the fields one by one instead of using `...write`. This runs for every task, and the spread would double
      // the function's run time.
      const waiting: PendingWrite = {
        key,
        value,
        expiresSeconds,
        isReady,
        isSuccess,
        republisher: write.republisher,
        onlyIfWaiting,
        taskId,
        state,
        attempts: 0,
        seenSha1: '',
        isSettled: false,
        resolve,
        reject,
      };
      this.#queue.push(waiting);
      this.#pending += 1;
      this.#pendingBytes += write.value.length;
      this.#pumping ??= this.#pump();
    });
  }

  /** Notes that Redis has a record, which another script may have stored. */
  stored({ key, value, republisher }: Pick<Write, 'key' | 'value' | 'republisher'>, isReceived: boolean): void {
    if (!isReceived) republisher?.add(key, value.length);
    this.#hasStored = true;
  }

  /** Resolves once the writes of this key that are pending now have settled. Returns undefined if there are none. */
  flushed(key: string): Promise<void> | undefined {
    const isPending = (waiting: PendingWrite): boolean => waiting.key === key && !waiting.isSettled;
    const last = this.#queue.findLast(isPending) ?? this.#sending.findLast(isPending);
    if (last === undefined) return undefined;
    const { resolve, reject } = last;
    return new Promise<void>((onStored, onRejected) => {
      last.resolve = onStored;
      last.reject = onRejected;
    }).then(resolve, reject);
  }

  /**
   * Flushes pending writes for up to `timeoutMs`, then rejects and logs those that remain. Later writes are rejected.
   * Idempotent.
   */
  async close(timeoutMs = 10_000): Promise<void> {
    this.#closed = true;
    this.#wake?.abort();
    if (this.#pumping !== null) await withTimeout(timeoutMs, this.#pumping);
    this.#outage.close();
    this.#isAbandoned = true;
    this.#wake?.abort();
    const left = this.#takeAll();
    if (left.length === 0) return;
    this.#options.logger.error(`${left.length} results were not stored: Redis was unreachable at shutdown`, {
      results: left.slice(0, 20).map((waiting) => labelOf(waiting)),
      [JSON_ONLY]: true,
    });
    for (const waiting of left) this.#reject(waiting, 'Redis was unreachable at shutdown');
  }

  /** Rejects all pending writes. A Redis call that is in flight may still store some of them, which is harmless. */
  #giveUp(reason: string): void {
    for (const waiting of this.#takeAll()) this.#reject(waiting, reason);
  }

  #takeAll(): PendingWrite[] {
    const all = [...this.#sending, ...this.#queue].filter((waiting) => !waiting.isSettled);
    this.#queue = [];
    return all;
  }

  /**
   * Drops the task's queued progress update, because a newer one supersedes it. Its promise resolves as if it were
   * stored.
   */
  #dropSuperseded(key: string): void {
    const index = this.#queue.findLastIndex((waiting) => waiting.key === key);
    const older = this.#queue[index];
    if (older === undefined || older.isReady) return;
    this.#queue.splice(index, 1);
    this.#resolve(older);
  }

  /**
   * Sends chunks until the queue is empty. Only one loop runs at a time. Never rejects; errors go to each record's
   * promise.
   */
  async #pump(): Promise<void> {
    while (this.#queue.length > 0) {
      // When Redis replies to a chunk, many promise continuations run and may queue new results. nextTick fires after
      // all of them, so those results are sent as one chunk. A microtask would resume this loop after only the first
      // few.
      await new Promise<void>((resolve) => process.nextTick(resolve));
      this.#sending = this.#nextChunk();
      if (this.#sending.length === 0) break;
      this.#hadPermission = this.#hasStored;
      const { toRetry, failure } = await this.#send(this.#sending);
      this.#sending = [];
      if (this.#isAbandoned) break;
      this.#queue.unshift(...toRetry);
      if (failure === null) this.#outage.end();
      else await this.#pause(failure);
    }
    this.#pumping = null;
  }

  #nextChunk(): PendingWrite[] {
    let count = 0;
    let bytes = 0;
    for (const { value } of this.#queue) {
      bytes += value.length;
      if (count === this.#options.maxRecords || (bytes > this.#options.maxBytes && count > 0)) break;
      count += 1;
    }
    return this.#queue.splice(0, count);
  }

  /**
   * Sends a chunk once. Resolves or rejects the writes that have a final outcome, and returns those to retry. Never
   * rejects.
   */
  async #send(chunk: readonly PendingWrite[]): Promise<Attempt> {
    let replies: StoreReply[];
    try {
      replies = await STORE.run(this.#options.redis, chunk);
    } catch (error) {
      if (!(error instanceof RedisReplyError) || this.#isRetryable(error.reply)) {
        const failure = errorMessage(error);
        return { toRetry: chunk.filter((waiting) => this.#countRetry(waiting, failure, error)), failure };
      }
      const [only] = chunk;
      if (chunk.length > 1 || only === undefined) return this.#sendEach(chunk);
      this.#reject(only, errorMessage(error), error);
      return { toRetry: [], failure: null };
    }
    return this.#settle(chunk, replies);
  }

  /**
   * Sends the records one by one after Redis rejected the whole chunk, because a single record (an oversized one, for
   * example) may be the cause.
   */
  async #sendEach(chunk: readonly PendingWrite[]): Promise<Attempt> {
    const toRetry: PendingWrite[] = [];
    for (const [i, waiting] of chunk.entries()) {
      const attempt = await this.#send([waiting]);
      toRetry.push(...attempt.toRetry);
      if (attempt.failure !== null) return { toRetry: [...toRetry, ...chunk.slice(i + 1)], failure: attempt.failure };
    }
    return { toRetry, failure: null };
  }

  async #settle(chunk: readonly PendingWrite[], replies: readonly StoreReply[]): Promise<Attempt> {
    const toRetry: PendingWrite[] = [];
    let failure: string | null = null;
    for (const [i, waiting] of chunk.entries()) {
      const outcome = replies[i] as StoreReply;
      if (typeof outcome === 'string') {
        this.stored(waiting, outcome !== 'unreceived');
        this.#resolve(waiting);
        continue;
      }
      const { verdict, detail } = outcome;
      switch (verdict) {
        case 'unsure':
          if (await this.#shouldKeepStored(waiting, detail)) this.#resolve(waiting);
          else if (!waiting.isSettled) toRetry.push(waiting);
          break;
        case 'unpublished':
          this.#logUnpublished(withoutScript(detail.toString()));
          this.#resolve(waiting);
          break;
        default: {
          const reply = withoutScript(detail.toString());
          if (!this.#isRetryable(reply)) this.#reject(waiting, reply);
          else if (!waiting.isSuccess && isStoredLater(chunk, replies, i)) this.#resolve(waiting);
          else if (this.#countRetry(waiting, reply)) {
            toRetry.push(waiting);
            failure = reply;
          }
        }
      }
    }
    return { toRetry, failure };
  }

  /**
   * Called when the Lua script could not tell the task's state from the value already in Redis. Decodes that value, and
   * returns true if it must not be overwritten. Otherwise saves its SHA1 in `waiting`, which tells the script on the
   * next attempt that this exact value may be overwritten.
   */
  async #shouldKeepStored(waiting: PendingWrite, stored: Buffer): Promise<boolean> {
    try {
      const status = await this.#options.statusOf(stored);
      if (status === SUCCESS || (waiting.onlyIfWaiting && !WAITING_STATES.has(status))) return true;
    } catch (error) {
      if (waiting.onlyIfWaiting) return true;
      // The existing value cannot be decoded, so it cannot be a SUCCESS that must be kept. Overwrite it. Differs from
      // Celery, whose store_result raises the decoding error on every attempt, and so never stores the new result.
      this.#options.logger.warn(`${labelOf(waiting)} overwrites a stored value that can't be read`, { error });
    }
    waiting.seenSha1 = createHash('sha1').update(stored).digest('hex');
    return false;
  }

  #isRetryable(reply: string): boolean {
    return isTransientReply(reply) || (this.#hadPermission && isFixableReply(reply));
  }

  #countRetry(waiting: PendingWrite, reason: string, cause?: unknown): boolean {
    if (waiting.isSettled) return false;
    waiting.attempts += 1;
    if (waiting.attempts <= this.#options.retry.maxRetries) return true;
    this.#reject(waiting, retriesExhausted(waiting.attempts, reason), cause);
    return false;
  }

  async #pause(reason: string): Promise<void> {
    const pauseMs = this.#outage.onFailedAttempt(reason);
    if (this.#queue.length === 0) return;
    this.#wake = new AbortController();
    await pause(pauseMs, this.#wake.signal);
    this.#wake = null;
  }

  #logUnpublished(reply: string): void {
    if (this.#loggedUnpublished) return;
    this.#loggedUnpublished = true;
    this.#options.logger.error(`results are stored but not published, so waiting clients are not notified: ${reply}`);
  }

  #reject(waiting: PendingWrite, reason: string, cause?: unknown): void {
    if (this.#markSettled(waiting))
      waiting.reject(new BackendError(`${labelOf(waiting)} not stored: ${reason}`, { cause }));
  }

  #resolve(waiting: PendingWrite): void {
    if (this.#markSettled(waiting)) waiting.resolve();
  }

  /**
   * Removes a write from the pending counts, just before its promise is resolved or rejected. Returns false if that was
   * already done, which happens if the writer gave up on it while its Redis call was in flight.
   */
  #markSettled(waiting: PendingWrite): boolean {
    if (waiting.isSettled) return false;
    waiting.isSettled = true;
    this.#pending -= 1;
    this.#pendingBytes -= waiting.value.length;
    return true;
  }
}

/** @throws BackendError if Redis cannot hold the record. It would close the connection instead of refusing the write. */
export function checkSize(write: Write): Write {
  const { length } = write.value;
  if (length <= MAX_VALUE_BYTES) return write;
  throw new BackendError(`${labelOf(write)} not stored: ${length} bytes exceed the Redis limit of ${MAX_VALUE_BYTES}`);
}

function labelOf({ taskId, state }: Write): string {
  return `result of task ${taskId} (${state})`;
}

function notStored(write: Write, reason: string): Promise<never> {
  return Promise.reject(new BackendError(`${labelOf(write)} not stored: ${reason}`));
}

/**
 * True if a later state of the same task in this chunk was stored. Retrying the rejected write at `index` would then
 * overwrite the newer state.
 */
function isStoredLater(chunk: readonly PendingWrite[], replies: readonly StoreReply[], index: number): boolean {
  const { key } = chunk[index] as PendingWrite;
  return chunk.some((other, i) => i > index && other.key === key && typeof replies[i] === 'string');
}
