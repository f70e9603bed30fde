/**
 * Celery's `rate_limit`: a token bucket for each task type, for this worker alone. A few requests wait here for a token, in
 * order and unacknowledged. Further messages stay in their lists, and the worker looks past them for other tasks
 * (broker/fetching/throttled-tasks.ts). Counterpart: bucket_for_task and _limit_task in celery/worker/consumer/consumer.py,
 * 5.6.3.
 */
import type { ThrottledTasks } from '../../broker/fetching/throttled-tasks.ts';
import { parseRate } from '../../tasks/context/rate.ts';
import type { Clock } from '../../util/async/clock.ts';
import { TokenBucket } from '../../util/async/token-bucket.ts';
import { LATER } from '../request/gate-result.ts';
import type { Request } from '../request/request.ts';

export interface RateLimitsOptions {
  readonly clock: Clock;
  /** Setting `worker_disable_rate_limits`. */
  readonly isDisabled: boolean;
  readonly throttled: () => Pick<ThrottledTasks, 'has' | 'throttle'>;
  /** A dead request goes on without a token. */
  readonly isDead: (request: Request) => boolean;
  /** Receives the requests that have waited. */
  readonly resume: (request: Request) => void;
  /** A type that had filled its room wants more messages. */
  readonly wantsMore: () => void;
}

/** The room for waiting requests of one type is what starts within a second, within these bounds. */
const ROOM = { least: 4, most: 1000 };

export class RateLimits {
  readonly #options: RateLimitsOptions;
  /** By task name; only types that have a limit. */
  readonly #limits = new Map<string, RateLimit>();

  constructor(options: RateLimitsOptions) {
    this.#options = options;
  }

  get isDisabled(): boolean {
    return this.#options.isDisabled;
  }

  /** The number of requests that wait. */
  get size(): number {
    let size = 0;
    for (const limit of this.#limits.values()) size += limit.waiting.length;
    return size;
  }

  /** The number of requests that wait beyond the room of their type. They count against the prefetch. */
  get excess(): number {
    if (this.#limits.size === 0) return 0;
    let excess = 0;
    for (const limit of this.#limits.values()) excess += Math.max(0, -limit.room);
    return excess;
  }

  /** How many more requests of a task may wait here. */
  roomFor(task: string): number {
    return Math.max(0, this.#limits.get(task)?.room ?? Infinity);
  }

  /** Waiting requests, in the order of each type. */
  *waiting(): IterableIterator<Request> {
    for (const limit of this.#limits.values()) yield* limit.waiting;
  }

  /** Returns the message to its list if enough of its type wait here. Undefined: the request may go on. */
  leaveInList({ type, delivery }: Request): Promise<void> | undefined {
    const { name } = type.definition;
    const limit = this.#limits.get(name);
    // A message that has had its turn in a line must not lose it.
    if (limit === undefined || delivery.slot !== null) return undefined;
    const throttled = this.#options.throttled();
    const wouldOvertake = delivery.isDue && throttled.has(name);
    if (limit.room > 0 && !wouldOvertake) return undefined;
    return throttled.throttle(delivery, name, () => this.#limits.get(name)?.wanted ?? Infinity);
  }

  admit(request: Request): true | typeof LATER {
    const limit = this.#limits.get(request.type.definition.name);
    if (limit === undefined) return true;
    limit.add(request);
    return LATER;
  }

  /** Sets the limit of a task type, also for requests that wait. @throws ConfigError if it is no rate; nothing is changed. */
  set(task: string, rate: unknown): void {
    const perSecond = parseRate(rate);
    const before = this.#limits.get(task);
    const waiting = before?.remove(() => true) ?? [];
    if (perSecond > 0 && !this.isDisabled) this.#limits.set(task, new RateLimit(perSecond, this.#options));
    else this.#limits.delete(task);
    for (const request of waiting) if (this.admit(request) === true) this.#options.resume(request);
    if (before !== undefined) this.#options.wantsMore();
  }

  /** Takes waiting requests away, and returns them. */
  remove(isMeant: (request: Request) => boolean): Request[] {
    return [...this.#limits.values()].flatMap((limit) => limit.remove(isMeant));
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

  constructor(perSecond: number, options: RateLimitsOptions) {
    this.#options = options;
    this.#bucket = new TokenBucket(perSecond, options.clock.now());
    this.#capacity = Math.min(ROOM.most, Math.max(ROOM.least, Math.ceil(perSecond)));
  }

  /** Negative if more wait than should. */
  get room(): number {
    return this.#capacity - this.waiting.length;
  }

  /** Zero until half of the room is free, so that refills are few and large. */
  get wanted(): number {
    return this.room * 2 >= this.#capacity ? this.room : 0;
  }

  add(request: Request): void {
    this.waiting.push(request);
    // A running timer fires when the first request may start.
    if (this.#cancelTimer === undefined) this.#release();
    else this.#watchRoom();
  }

  remove(isMeant: (request: Request) => boolean): Request[] {
    const removed = this.waiting.filter(isMeant);
    this.waiting = this.waiting.filter((request) => !isMeant(request));
    if (this.waiting.length === 0) {
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
    }
    this.#watchRoom();
    return removed;
  }

  #release(): void {
    const { clock, isDead, resume } = this.#options;
    this.#cancelTimer = undefined;
    for (let request; (request = this.waiting[0]) !== undefined;) {
      const now = clock.now();
      if (!isDead(request) && !this.#bucket.take(now)) {
        this.#cancelTimer = clock.after(this.#bucket.wait(now), () => this.#release());
        break;
      }
      this.waiting.shift();
      resume(request);
    }
    this.#watchRoom();
  }

  #watchRoom(): void {
    const isFull = this.wanted === 0;
    if (this.#wasFull && !isFull) this.#options.wantsMore();
    this.#wasFull = isFull;
  }
}
