/**
 * Writes metas durably, many in one script call. What is asked for in one turn of the event loop goes together, and what
 * is asked for while a call is under way gathers for the next one, so batches grow with load.
 * Counterpart: `store_result`, `ensure` and `_set` of celery/backends/base.py and redis.py, 5.6.3.
 *
 * Invariants: one call is under way at a time and what must be sent again goes to the front, so two writes of one task
 * never change places; a promise settles when its own record is durable or refused for good.
 *
 *   idle --write--> gathering --end of the turn--> sending --all settled--> idle, or gathering when more came
 *   sending --the call failed, or Redis can't write now--> pausing --time, reconnect or close--> sending
 * During an outage a waiting progress of a task gives way to its next one, so that what waits is bounded by the tasks
 * under way.
 *
 * Measured (Redis 7.0 and Node 20 on one noisy machine, metas of 214 bytes, batches of 100), CPU per record in Redis and
 * here: script 6.1 and 4 us; pipelined SETEX and PUBLISH, which guard nothing, 4.4 and 16; Celery's GET, then MULTI SETEX
 * PUBLISH EXEC, pipelined, 6.3 and 32. A call of 200 records holds Redis up for 0.9 ms.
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

/** Redis' own limit of a string, proto-max-bulk-len. Celery: `_MAX_STR_VALUE_SIZE`. */
const MAX_VALUE_BYTES = 512 * 1024 * 1024;

export interface Write extends Omit<MetaToStore, 'judged'> {
  /** Decides what may give way: a ready state never does. */
  readonly isReady: boolean;
  readonly isSuccess: boolean;
  /** For messages. */
  readonly taskId: string;
  readonly state: string;
}

export interface ResultWriterOptions {
  readonly redis: RedisPort;
  readonly logger: Logger;
  readonly retry: RetryPolicy;
  /** The state that stored bytes tell of; rejects when they can't be decoded. */
  readonly statusOf: (stored: Buffer) => Promise<string>;
  /** Records in one call; each holds Redis up for some 5 microseconds. @defaultValue 200 */
  readonly maxRecords?: number;
  /** Bytes in one call; a larger record goes alone. @defaultValue 1 MiB */
  readonly maxBytes?: number;
  /** During an outage states that are not ready are refused beyond this; ready ones never. @defaultValue 256 MiB */
  readonly maxWaitingBytes?: number;
}

interface Waiting extends Write {
  tries: number;
  /** SHA1 of the stored bytes that were read and found to give way. */
  judged: string;
  isSettled: boolean;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

interface Attempt {
  /** To be sent again, in this order, before anything newer. */
  readonly again: readonly Waiting[];
  /** Why Redis can't write now; null when it can. */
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
  /** A result was stored before this batch: a right that is missing now was taken away, and may be given back. */
  #hadRights = false;
  /** Redis refuses to publish: told once, since each record would say the same. */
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

  /** Records not yet durable. */
  get pending(): number {
    return this.#pending;
  }

  /**
   * Settles when the record is durable, or needless because what is stored stays. Rejects with BackendError when Redis
   * refuses it for good, when it is too large, when the tries are used up, or when the writer is closed.
   */
  write(write: Write): Promise<void> {
    if (this.#closed) return notStored(write, 'the result backend is closed');
    if (write.value.length > MAX_VALUE_BYTES) {
      return notStored(write, `${write.value.length} bytes, Redis takes ${MAX_VALUE_BYTES}`);
    }
    this.#outage.onWrite();
    if (this.#outage.isOn && !write.isReady) {
      this.#giveWay(write.key);
      if (this.#pendingBytes + write.value.length > this.#maxWaitingBytes) {
        return notStored(write, `${this.#pendingBytes} bytes of results wait for Redis already`);
      }
    }
    return new Promise<void>((resolve, reject) => {
      const { key, value, expiresSeconds, isReady, isSuccess, onlyIfWaiting, taskId, state } = write;
      // Spelled out: a spread costs as much as all the rest of this function, and it runs once per task.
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
   * Writes what is pending, for `timeoutMs` at most; what is left then is rejected and logged. New writes are refused
   * from now on. Idempotent.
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
    this.#options.logger.error(`${left.length} results were not stored: the result backend closed, Redis was away`, {
      results: left.slice(0, 20).map((waiting) => labelOf(waiting)),
      [SAID]: true,
    });
    for (const waiting of left) this.#refuse(waiting, 'Redis did not come back');
  }

  /** A call under way may still go through, which does no harm. */
  #giveUp(reason: string): void {
    for (const waiting of this.#takeAll()) this.#refuse(waiting, reason);
  }

  #takeAll(): Waiting[] {
    const all = [...this.#sending, ...this.#queue].filter((waiting) => !waiting.isSettled);
    this.#queue = [];
    return all;
  }

  /** The waiting progress of this task is outdated by a newer one: it counts as stored. */
  #giveWay(key: string): void {
    const index = this.#queue.findLastIndex((waiting) => waiting.key === key);
    const older = this.#queue[index];
    if (older === undefined || older.isReady) return;
    this.#queue.splice(index, 1);
    this.#done(older);
  }

  /** Never rejects: every error goes to the promises of the records. Never runs twice at once. */
  async #pump(): Promise<void> {
    while (this.#queue.length > 0) {
      // Not a microtask: everything that a reply set off joins the same batch.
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

  /** One try for a batch: settles what is decided, and tells the rest. Never rejects. */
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

  /** The batch was refused as a whole for what may be one record's fault: the server closes the connection if it is too large, say. */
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

  /** Whether what is stored stays. If not, the record carries its digest, and the next try overwrites it. */
  async #judge(waiting: Waiting, stored: Buffer): Promise<boolean> {
    try {
      const status = await this.#options.statusOf(stored);
      if (status === SUCCESS || (waiting.onlyIfWaiting && !WAITING_STATES.has(status))) return true;
    } catch (error) {
      if (waiting.onlyIfWaiting) return true;
      // Differs from Celery, whose store_result fails here for ever: what nobody can read is no result to protect.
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
    this.#options.logger.error(`results are stored but not published, so whoever waits for one is not woken: ${reply}`);
  }

  #refuse(waiting: Waiting, reason: string, cause?: unknown): void {
    if (this.#settled(waiting))
      waiting.reject(new BackendError(`${labelOf(waiting)} not stored: ${reason}`, { cause }));
  }

  #done(waiting: Waiting): void {
    if (this.#settled(waiting)) waiting.resolve();
  }

  /** False when it was settled before: given up while its call was still under way. */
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

/** A later state of the same task went through although this one was refused: sending this again would undo it. */
function isStoredLater(batch: readonly Waiting[], answers: readonly StoreAnswer[], index: number): boolean {
  const { key } = batch[index] as Waiting;
  return batch.some((other, i) => i > index && other.key === key && answers[i] === 'settled');
}
