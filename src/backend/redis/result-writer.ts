/**
 * Writes result metas to Redis in batches, one script call per batch. Writes from the same event loop iteration share a
 * batch, and writes that arrive during a call form the next one, so batches grow with load.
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
 * Measured CPU time per record (Redis 7.0 and Node 20 on one noisy machine, 214-byte metas, batches of 100):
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
import { SAID, type Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { SUCCESS, WAITING_STATES } from '../../protocol/states.ts';
import { sleep } from '../../util/async/sleep.ts';
import { Outage } from './outage.ts';
import { withoutScript } from '../../redis/base/errors.ts';
import { heals, mayBeMended, textOf } from '../../redis/base/classify-error.ts';
import type { RetryPolicy } from '../retry-policy.ts';
import { STORE, type MetaToStore, type StoreAnswer } from './scripts.ts';

/** Redis's maximum string size (proto-max-bulk-len). Celery: `_MAX_STR_VALUE_SIZE`. */
const MAX_VALUE_BYTES = 512 * 1024 * 1024;

export interface Write extends Omit<MetaToStore, 'judged'> {
  /** True for a final state. During an outage, only other states can be replaced by a newer write or rejected. */
  readonly isReady: boolean;
  readonly isSuccess: boolean;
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
   * queued. @defaultValue 256 MiB
   */
  readonly maxWaitingBytes?: number;
}

interface Waiting extends Write {
  tries: number;
  /** SHA1 of the stored value, once it has been decoded and found safe to overwrite. Empty until then. */
  judged: string;
  isSettled: boolean;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

interface Attempt {
  /** Writes to retry, in this order and before any newer write. */
  readonly again: readonly Waiting[];
  /** The reason why Redis cannot accept writes right now, or null if it can. */
  readonly trouble: string | null;
}

export class ResultWriter {
  readonly #options: ResultWriterOptions;
  readonly #maxRecords: number;
  readonly #maxBytes: number;
  readonly #maxWaitingBytes: number;
  #queue: Waiting[] = [];
  #sending: Waiting[] = [];
  #pending = 0;
  #pendingBytes = 0;
  #pumping: Promise<void> | null = null;
  readonly #outage: Outage;
  #wake: AbortController | null = null;
  #closed = false;
  #isAbandoned = false;
  #hasStored = false;
  /**
   * True if a result was stored before the current batch. A permission error is then retried, because the permission
   * was revoked and may be restored.
   */
  #hadRights = false;
  /** True once a failed PUBLISH was logged. It is logged only once, because every record would fail the same way. */
  #toldUnpublished = false;

  constructor(options: ResultWriterOptions) {
    this.#options = options;
    this.#maxRecords = options.maxRecords ?? 200;
    this.#maxBytes = options.maxBytes ?? 1024 * 1024;
    this.#maxWaitingBytes = options.maxWaitingBytes ?? 256 * 1024 * 1024;
    this.#outage = new Outage({
      redis: options.redis,
      logger: options.logger,
      retry: options.retry,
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
   * BackendError if Redis rejects it permanently, it is too large, the retries are exhausted, or the writer is closed.
   */
  write(write: Write): Promise<void> {
    if (this.#closed) return notStored(write, 'the result backend is closed');
    if (write.value.length > MAX_VALUE_BYTES) {
      return notStored(write, `${write.value.length} bytes exceed the Redis limit of ${MAX_VALUE_BYTES}`);
    }
    this.#outage.onWrite();
    if (this.#outage.isOn && !write.isReady) {
      this.#giveWay(write.key);
      if (this.#pendingBytes + write.value.length > this.#maxWaitingBytes) {
        return notStored(write, `${this.#pendingBytes} bytes of results are already waiting for Redis`);
      }
    }
    return new Promise<void>((resolve, reject) => {
      const { key, value, expiresSeconds, isReady, isSuccess, onlyIfWaiting, taskId, state } = write;
      // List the fields explicitly. This runs for every task, and a spread would cost as much as the rest of the
      // function.
      const waiting: Waiting = {
        key,
        value,
        expiresSeconds,
        isReady,
        isSuccess,
        onlyIfWaiting,
        taskId,
        state,
        tries: 0,
        judged: '',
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

  /**
   * Flushes pending writes for up to `timeoutMs`, then rejects and logs those that remain. Later writes are rejected.
   * Idempotent.
   */
  async close(timeoutMs = 10_000): Promise<void> {
    this.#closed = true;
    this.#wake?.abort();
    if (this.#pumping !== null) {
      const flushed = new AbortController();
      await Promise.race([this.#pumping.finally(() => flushed.abort()), sleep(timeoutMs, flushed.signal)]);
    }
    this.#outage.close();
    this.#isAbandoned = true;
    this.#wake?.abort();
    const left = this.#takeAll();
    if (left.length === 0) return;
    this.#options.logger.error(`${left.length} results were not stored: Redis was unreachable at shutdown`, {
      results: left.slice(0, 20).map((waiting) => labelOf(waiting)),
      [SAID]: true,
    });
    for (const waiting of left) this.#refuse(waiting, 'Redis did not come back');
  }

  /** Rejects all pending writes. A call that is in flight may still succeed, which is harmless. */
  #giveUp(reason: string): void {
    for (const waiting of this.#takeAll()) this.#refuse(waiting, reason);
  }

  #takeAll(): Waiting[] {
    const all = [...this.#sending, ...this.#queue].filter((waiting) => !waiting.isSettled);
    this.#queue = [];
    return all;
  }

  /**
   * Drops the task's queued progress update, because a newer one supersedes it. Its promise resolves as if it were
   * stored.
   */
  #giveWay(key: string): void {
    const index = this.#queue.findLastIndex((waiting) => waiting.key === key);
    const older = this.#queue[index];
    if (older === undefined || older.isReady) return;
    this.#queue.splice(index, 1);
    this.#done(older);
  }

  /**
   * Sends batches until the queue is empty. Only one loop runs at a time. Never rejects; errors go to each record's
   * promise.
   */
  async #pump(): Promise<void> {
    while (this.#queue.length > 0) {
      // Use nextTick rather than a microtask, so that all writes triggered by the last reply join the same batch.
      await new Promise<void>((resolve) => process.nextTick(resolve));
      this.#sending = this.#nextBatch();
      if (this.#sending.length === 0) break;
      this.#hadRights = this.#hasStored;
      const { again, trouble } = await this.#send(this.#sending);
      this.#sending = [];
      if (this.#isAbandoned) break;
      this.#queue.unshift(...again);
      if (trouble === null) this.#outage.end();
      else await this.#pause(trouble);
    }
    this.#pumping = null;
  }

  #nextBatch(): Waiting[] {
    let count = 0;
    let bytes = 0;
    for (const { value } of this.#queue) {
      bytes += value.length;
      if (count === this.#maxRecords || (bytes > this.#maxBytes && count > 0)) break;
      count += 1;
    }
    return this.#queue.splice(0, count);
  }

  /** Sends a batch once. Settles the records that have a final outcome and returns those to retry. Never rejects. */
  async #send(batch: readonly Waiting[]): Promise<Attempt> {
    let answers: StoreAnswer[];
    try {
      answers = await STORE.run(this.#options.redis, batch);
    } catch (error) {
      if (!(error instanceof RedisReplyError) || this.#mayComeBack(error.reply)) {
        const trouble = textOf(error);
        return { again: batch.filter((waiting) => this.#mayTryAgain(waiting, trouble, error)), trouble };
      }
      const [only] = batch;
      if (batch.length > 1 || only === undefined) return this.#sendEach(batch);
      this.#refuse(only, textOf(error), error);
      return { again: [], trouble: null };
    }
    return this.#settle(batch, answers);
  }

  /**
   * Sends the records one by one after Redis rejected the whole batch, because a single record (an oversized one, for
   * example) may be the cause.
   */
  async #sendEach(batch: readonly Waiting[]): Promise<Attempt> {
    const again: Waiting[] = [];
    for (const [i, waiting] of batch.entries()) {
      const attempt = await this.#send([waiting]);
      again.push(...attempt.again);
      if (attempt.trouble !== null) return { again: [...again, ...batch.slice(i + 1)], trouble: attempt.trouble };
    }
    return { again, trouble: null };
  }

  async #settle(batch: readonly Waiting[], answers: readonly StoreAnswer[]): Promise<Attempt> {
    const again: Waiting[] = [];
    let trouble: string | null = null;
    for (const [i, waiting] of batch.entries()) {
      const answer = answers[i] as StoreAnswer;
      if (answer === 'settled') {
        this.#hasStored = true;
        this.#done(waiting);
        continue;
      }
      const { verdict, detail } = answer;
      switch (verdict) {
        case 'unsure':
          if (await this.#judge(waiting, detail)) this.#done(waiting);
          else if (!waiting.isSettled) again.push(waiting);
          break;
        case 'unpublished':
          this.#tellUnpublished(withoutScript(detail.toString()));
          this.#done(waiting);
          break;
        default: {
          const reply = withoutScript(detail.toString());
          if (!this.#mayComeBack(reply)) this.#refuse(waiting, reply);
          else if (!waiting.isSuccess && isStoredLater(batch, answers, i)) this.#done(waiting);
          else if (this.#mayTryAgain(waiting, reply)) {
            again.push(waiting);
            trouble = reply;
          }
        }
      }
    }
    return { again, trouble };
  }

  /**
   * Decodes the stored value and returns true if it must be kept. Otherwise, saves its SHA1 on the record so that the
   * next attempt overwrites it.
   */
  async #judge(waiting: Waiting, stored: Buffer): Promise<boolean> {
    try {
      const status = await this.#options.statusOf(stored);
      if (status === SUCCESS || (waiting.onlyIfWaiting && !WAITING_STATES.has(status))) return true;
    } catch (error) {
      if (waiting.onlyIfWaiting) return true;
      // An unreadable value is not worth protecting, so overwrite it. Differs from Celery, whose store_result fails
      // here every time.
      this.#options.logger.warn(`${labelOf(waiting)} overwrites a stored value that can't be read`, { error });
    }
    waiting.judged = createHash('sha1').update(stored).digest('hex');
    return false;
  }

  #mayComeBack(reply: string): boolean {
    return heals(reply) || (this.#hadRights && mayBeMended(reply));
  }

  #mayTryAgain(waiting: Waiting, reason: string, cause?: unknown): boolean {
    if (waiting.isSettled) return false;
    waiting.tries += 1;
    if (waiting.tries <= this.#options.retry.maxRetries) return true;
    this.#refuse(waiting, `gave up after ${waiting.tries} tries: ${reason}`, cause);
    return false;
  }

  async #pause(reason: string): Promise<void> {
    const pauseMs = this.#outage.onFailedTry(reason);
    if (this.#queue.length === 0) return;
    this.#wake = new AbortController();
    await sleep(pauseMs, this.#wake.signal);
    this.#wake = null;
  }

  #tellUnpublished(reply: string): void {
    if (this.#toldUnpublished) return;
    this.#toldUnpublished = true;
    this.#options.logger.error(`results are stored but not published, so waiting clients are not notified: ${reply}`);
  }

  #refuse(waiting: Waiting, reason: string, cause?: unknown): void {
    if (this.#settled(waiting))
      waiting.reject(new BackendError(`${labelOf(waiting)} not stored: ${reason}`, { cause }));
  }

  #done(waiting: Waiting): void {
    if (this.#settled(waiting)) waiting.resolve();
  }

  /**
   * Marks a write as settled. Returns false if it already was, which happens if it was given up while its call was in
   * flight.
   */
  #settled(waiting: Waiting): boolean {
    if (waiting.isSettled) return false;
    waiting.isSettled = true;
    this.#pending -= 1;
    this.#pendingBytes -= waiting.value.length;
    return true;
  }
}

function labelOf({ taskId, state }: Write): string {
  return `result of task ${taskId} (${state})`;
}

function notStored(write: Write, reason: string): Promise<never> {
  return Promise.reject(new BackendError(`${labelOf(write)} not stored: ${reason}`));
}

/**
 * True if a later state of the same task in this batch was stored. Retrying the rejected write at `index` would then
 * overwrite the newer state.
 */
function isStoredLater(batch: readonly Waiting[], answers: readonly StoreAnswer[], index: number): boolean {
  const { key } = batch[index] as Waiting;
  return batch.some((other, i) => i > index && other.key === key && answers[i] === 'settled');
}
