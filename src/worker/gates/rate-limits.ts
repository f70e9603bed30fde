/**
 * Implements Celery's per-worker `rate_limit`, with one token bucket per task type. Counterparts: bucket_for_task and
 * _limit_task in celery/worker/consumer/consumer.py, 5.6.3.
 *
 * A few unacknowledged requests per type wait in memory for a token, in order. Further messages of that type stay in
 * Redis, and the worker skips over them to fetch other tasks (broker/fetching/throttled-tasks.ts).
 *
 * A task that also has a shared limit waits for its token in Redis, and gets it together with its permit
 * (features/admission/limits/tokens.ts). It then waits here only for the last few milliseconds.
 */
import type { ThrottledTasks } from '../../broker/fetching/throttled-tasks.ts';
import { parseRate } from '../../tasks/context/rate.ts';
import type { Clock } from '../../util/async/clock.ts';
import { TokenBucket } from '../../util/async/token-bucket.ts';
import { LATER } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';

export interface RateLimitsOptions {
  readonly clock: Clock;
  /** The `worker_disable_rate_limits` setting. */
  readonly isDisabled: boolean;
  /** Returns true if a buffer of large requests must not grow, because other tasks need the rest of the memory. */
  readonly isShortOfMemory?: () => boolean;
  readonly throttled: () => Pick<ThrottledTasks, 'wouldOvertake' | 'throttle'>;
  /** Returns true if the request is revoked or expired. Such a request proceeds without using a token. */
  readonly isRevokedOrExpired: (request: Request) => boolean;
  /** Called with each request when its wait for a token is over. */
  readonly resume: (request: Request) => void;
  /** Called when a task type whose buffer was full can accept more messages. */
  readonly wantsMore: () => void;
}

/**
 * Bounds for the number of buffered requests per task type. Within them, the buffer holds one second's worth of tasks.
 */
const BUFFER_SIZE = { min: 4, max: 1000 };
/** A token can be borrowed this long before it is due, so that one poll of the wait lists can start several tasks. */
const LEAD_MS = 25;

export class RateLimits {
  readonly #options: RateLimitsOptions;
  /** Rate limiters by task name. Tasks without a rate limit have no entry. */
  readonly #limits = new Map<string, RateLimit>();

  constructor(options: RateLimitsOptions) {
    this.#options = options;
  }

  get isDisabled(): boolean {
    return this.#options.isDisabled;
  }

  /** The number of requests that are waiting for a token. */
  get size(): number {
    let size = 0;
    for (const limit of this.#limits.values()) size += limit.waiting.length;
    return size;
  }

  /** The number of waiting requests that exceed their type's buffer size. They count against the prefetch limit. */
  get excess(): number {
    if (this.#limits.size === 0) return 0;
    let excess = 0;
    for (const limit of this.#limits.values()) excess += Math.max(0, -limit.room);
    return excess;
  }

  /** Returns true if the task has a rate limit. */
  has(task: string): boolean {
    return this.#limits.has(task);
  }

  borrow(tasks: Iterable<string>): Map<string, number> {
    const borrowed = new Map<string, number>();
    for (const task of this.#limits.size === 0 ? [] : tasks) {
      const limit = this.#limits.get(task);
      if (limit !== undefined) borrowed.set(task, limit.borrow());
    }
    return borrowed;
  }

  refund(task: string, count: number): void {
    this.#limits.get(task)?.refund(count);
  }

  msUntilToken(task: string): number {
    return this.#limits.get(task)?.msUntilToken() ?? 0;
  }

  /** Yields all requests that are waiting for a token, in order within each task type. */
  *waiting(): IterableIterator<Request> {
    for (const limit of this.#limits.values()) yield* limit.waiting;
  }

  /**
   * Requeues the message if too many requests of its task type already wait in memory for a token. Returns undefined if
   * the request may proceed.
   */
  requeueIfFull({ type, delivery }: Request): Promise<void> | undefined {
    const { name } = type.definition;
    const limit = this.#limits.get(name);
    // A message with a `permit` has already waited in Redis for its token.
    if (limit === undefined || delivery.permit !== null) return undefined;
    const throttled = this.#options.throttled();
    if (limit.room > 0 && !throttled.wouldOvertake(delivery, name)) return undefined;
    return throttled.throttle(delivery, name, () => this.#limits.get(name)?.wanted ?? Infinity);
  }

  admit(request: Request): true | typeof LATER {
    const limit = this.#limits.get(request.type.definition.name);
    if (limit === undefined) return true;
    limit.add(request);
    return LATER;
  }

  /**
   * Sets a task type's rate limit, including for requests that are already waiting.
   *
   * @throws ConfigError if the rate is invalid, in which case nothing changes.
   */
  set(task: string, rate: unknown): void {
    const perSecond = parseRate(rate);
    const before = this.#limits.get(task);
    const waiting = before?.remove(() => true) ?? [];
    if (perSecond > 0 && !this.isDisabled) this.#limits.set(task, new RateLimit(perSecond, this.#options));
    else this.#limits.delete(task);
    for (const request of waiting) if (this.admit(request) === true) this.#options.resume(request);
    if (before !== undefined) this.#options.wantsMore();
  }

  /** Removes and returns the waiting requests that match the predicate. */
  remove(predicate: (request: Request) => boolean): Request[] {
    return [...this.#limits.values()].flatMap((limit) => limit.remove(predicate));
  }
}

/** The token bucket of one task type, and the requests that wait for a token. */
class RateLimit {
  waiting: Request[] = [];
  readonly #options: RateLimitsOptions;
  readonly #bucket: TokenBucket;
  readonly #capacity: number;
  #cancelTimer: (() => void) | undefined;
  #wasFull = false;
  /** The time up to which the bucket's tokens are promised to tasks that are on their way from Redis. */
  #lentUntil = -Infinity;

  constructor(perSecond: number, options: RateLimitsOptions) {
    this.#options = options;
    this.#bucket = new TokenBucket(perSecond, options.clock.now());
    this.#capacity = Math.min(BUFFER_SIZE.max, Math.max(BUFFER_SIZE.min, Math.ceil(perSecond)));
  }

  /** Free space in the buffer. Negative if the buffer is over capacity. */
  get room(): number {
    const room = this.#capacity - this.waiting.length;
    const isFull = this.#options.isShortOfMemory?.() === true && this.waiting.some(({ heldBytes }) => heldBytes > 0);
    return isFull ? Math.min(room, 0) : room;
  }

  /** The number of messages to fetch. It is zero until the buffer is half empty, so that refills are few and large. */
  get wanted(): number {
    return this.room * 2 >= this.#capacity ? this.room : 0;
  }

  borrow(): number {
    const ms = this.msUntilToken();
    if (ms > 0) return 0;
    const count = Math.floor(-ms / this.#loanInterval) + 1;
    this.#lentUntil = this.#options.clock.now() + LEAD_MS + ms + count * this.#loanInterval;
    return count;
  }

  refund(count: number): void {
    this.#lentUntil -= count * this.#loanInterval;
  }

  /** Returns the milliseconds until a token can be borrowed. The result is negative if it is already available. */
  msUntilToken(): number {
    const now = this.#options.clock.now();
    const afterWaiting = this.#bucket.wait(now) + (this.#permittedCount * 1000) / this.#bucket.perSecond;
    return Math.max(this.#lentUntil - now, afterWaiting) - LEAD_MS;
  }

  /** The number of waiting requests that have a permit. They are at the front, because they hold up other tasks. */
  get #permittedCount(): number {
    const index = this.waiting.findIndex(({ delivery }) => delivery.permit === null);
    return index === -1 ? this.waiting.length : index;
  }

  /** While requests from queues without a shared limit wait here, every second token is left to them. */
  get #loanInterval(): number {
    return (this.#permittedCount < this.waiting.length ? 2000 : 1000) / this.#bucket.perSecond;
  }

  add(request: Request): void {
    if (request.delivery.permit === null) this.waiting.push(request);
    else this.waiting.splice(this.#permittedCount, 0, request);
    // Without a timer, try to start the request now. With one, earlier requests are already waiting for a token, and
    // the timer will start them and this one in order.
    if (this.#cancelTimer === undefined) this.#release();
    else this.#notifyIfRoom();
  }

  remove(predicate: (request: Request) => boolean): Request[] {
    const removed = this.waiting.filter(predicate);
    this.waiting = this.waiting.filter((request) => !predicate(request));
    if (this.waiting.length === 0) {
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
    }
    this.#notifyIfRoom();
    return removed;
  }

  #release(): void {
    const { clock, isRevokedOrExpired, resume } = this.#options;
    this.#cancelTimer = undefined;
    for (let request; (request = this.waiting[0]) !== undefined;) {
      const now = clock.now();
      if (!isRevokedOrExpired(request) && !this.#bucket.take(now)) {
        this.#cancelTimer = clock.after(this.#bucket.wait(now), () => this.#release());
        break;
      }
      this.waiting.shift();
      resume(request);
    }
    this.#notifyIfRoom();
  }

  #notifyIfRoom(): void {
    const isFull = this.wanted === 0;
    if (this.#wasFull && !isFull) this.#options.wantsMore();
    this.#wasFull = isFull;
  }
}
