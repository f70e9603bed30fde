/**
 * Assigns reserved requests to free slots in order, and computes how many more messages the fetcher should take.
 *
 * A slot is freed as soon as its handler finishes, before the result is stored. The number of unstored results is
 * capped, so an unreachable backend pauses the worker instead of exhausting its memory.
 */
import type { Demand } from '../../broker/fetching/demand.ts';
import { hasEnd } from '../../tasks/hooks.ts';
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import type { Pool } from '../pool/base/pool.ts';
import type { Request } from '../request/request.ts';
import type { WorkerState } from '../request/state.ts';
import type { Trials } from '../gates/crash-isolation.ts';
import type { Keepers } from '../settling/cleanup-hooks.ts';
import type { Settlement } from '../settling/settle.ts';
import type { TaskObserver } from '../reporting/task-observer.ts';
import type { Acceptance } from './acceptance.ts';
import { outcomeThatCounts } from './final-outcome.ts';

export interface DispatcherOptions {
  readonly state: WorkerState;
  readonly pool: Pool;
  /** Maximum number of unacknowledged messages per slot. 0 means no limit. */
  readonly prefetchMultiplier: number;
  /** Prefetching stops while the messages waiting for a slot total this many bytes. @defaultValue no limit */
  readonly prefetchBytes?: number;
  /** Returns the maximum slot count of an autoscaling pool. The prefetch count is based on it. */
  readonly mostSlots?: () => number;
  /** Returns true if no other worker consumes this worker's queues. @defaultValue false */
  readonly isAlone?: () => boolean;
  /**
   * Returns the number of requests that wait for a `rate_limit` token and count against the prefetch
   * limit. @defaultValue 0
   */
  readonly limited?: () => number;
  /**
   * Returns the number of requests awaiting an admission decision from Redis. Each may need a slot
   * shortly. @defaultValue 0
   */
  readonly admitting?: () => number;
  /**
   * Returns true if prefetching is pointless because a limit is full and new messages would only join its wait
   * list. @defaultValue false
   */
  readonly takesNoneAhead?: () => boolean;
  /**
   * Returns true if a message on a limit's wait list may be ready to start. Such messages get every second
   * slot. @defaultValue false
   */
  readonly isAwaited?: () => boolean;
  /** Keeps other tasks from starting alongside a task that is suspected of crashing a worker. */
  readonly trials: Trials;
  /**
   * Returns the stages that process a request once it has a slot. They exist only after the result backend is opened.
   */
  readonly road: () => {
    readonly acceptance: Pick<Acceptance, 'accept'>;
    readonly settlement: Pick<Settlement, 'settle'>;
    readonly keepers: Pick<Keepers, 'left'>;
  };
  readonly observer?: TaskObserver | undefined;
  /** Called just before the handler starts. */
  readonly started: (request: Request) => void;
  /** Called when an internal error occurs while a request is processed. */
  readonly failed: (request: Request, error: unknown) => void;
  /** Called when the number of messages that the worker can take may have changed. */
  readonly changed: () => void;
}

/** No new task starts while this many results are still being written to Redis. */
const MAX_UNSETTLED = 1000;
/** Hard cap on prefetched messages. It also applies if the prefetch count is unlimited. */
const MAX_AHEAD = 10_000;
/** After this long without a new message, the prefetch buffer is refilled even if only one message is missing. */
const QUIET_MS = 500;

export class Dispatcher {
  readonly #options: DispatcherOptions;
  #running = 0;
  #unsettled = 0;
  /** The number of running tasks that use late acknowledgement. */
  #late = 0;
  #reservedAt = 0;
  #isFilling = true;
  /** True if the next free slot goes to a message from a limit's wait list, provided one can start. */
  #isTurnOfAwaited = false;
  #stopped = false;
  #abandoned = false;
  #idle: (() => void)[] = [];

  constructor(options: DispatcherOptions) {
    this.#options = options;
  }

  /** The number of messages that may be prefetched in addition to one per slot. */
  get #ahead(): number {
    const { pool, prefetchMultiplier } = this.#options;
    if (prefetchMultiplier === 0) return MAX_AHEAD;
    return Math.min(MAX_AHEAD, Math.max(0, this.prefetchCount - pool.concurrency));
  }

  /**
   * True if the reserved messages have reached `prefetchBytes`. Differs from Celery, which limits only the count: 400
   * large messages (the `async` pool's default prefetch) could exhaust a container's memory.
   */
  get #isLaden(): boolean {
    const { state, prefetchBytes = Infinity } = this.#options;
    return state.reservedBytes >= prefetchBytes;
  }

  /** Maximum number of unacknowledged messages, or 0 for no limit. Celery: prefetch_count. */
  get prefetchCount(): number {
    const { pool, prefetchMultiplier, mostSlots } = this.#options;
    return (mostSlots?.() ?? pool.concurrency) * prefetchMultiplier;
  }

  get running(): number {
    return this.#running;
  }

  /**
   * The number of slots available to messages from limit wait lists: free slots that no reserved request needs, plus
   * every second slot when both compete.
   */
  get spare(): number {
    if (this.#stopped || this.#options.trials.isClosed) return 0;
    const free = Math.max(0, this.#options.pool.capacity - this.#running);
    return Math.max(free - this.#options.state.reserved.length, this.#isTurnOfAwaited ? Math.min(free, 1) : 0);
  }

  /** The number of additional requests that may be reserved once all free slots are filled. */
  get roomAhead(): number {
    if (this.#stopped || this.#ahead === 0 || this.#isLaden) return 0;
    return Math.max(
      0,
      (this.prefetchCount || MAX_AHEAD) - this.#late - this.#options.state.reserved.length - this.spare,
    );
  }

  reserve(request: Request): void {
    const { slot, isDue } = request.delivery;
    // A request with a limit permit goes first, because other tasks are waiting for that permit. It goes last if it got
    // the permit without waiting and no slot is free.
    if (slot === null || !(isDue || this.#running < this.#options.pool.capacity)) {
      this.#options.state.reserve(request, 'last');
    } else {
      this.#options.state.reserve(request, 'first');
      this.#isTurnOfAwaited = false;
    }
    this.#reservedAt = performance.now();
    this.#fill();
  }

  /**
   * Returns how many messages the worker wants now. It prefetches only once half of its prefetch buffer is empty, so
   * that fetches are fewer and larger.
   *
   * The only worker on its queues fills its whole buffer, as in Celery, so that monitors can list and revoke waiting
   * tasks. With other workers present, it reports its spare buffer as `room`, which the fetcher uses only while the
   * queue is long.
   */
  demand(): Demand {
    const { pool, state, trials } = this.#options;
    if (this.#stopped || this.#unsettled >= MAX_UNSETTLED || trials.isClosed) return { free: 0, room: 0, ahead: 0 };
    const reserved = state.reserved.length;
    const limited = this.#options.limited?.() ?? 0;
    const admitting = this.#options.admitting?.() ?? 0;
    const busy = this.#running + reserved + admitting;
    if (this.#isLaden || this.#options.takesNoneAhead?.() === true)
      return { free: Math.max(0, pool.capacity - busy), room: 0, ahead: 0 };
    const mayWait = this.#ahead;
    const free = Math.max(0, Math.min(pool.capacity - busy, pool.concurrency + mayWait - busy - limited));
    const ahead = Math.max(0, busy - pool.concurrency) + limited;
    if (mayWait > 0 && this.#options.isAlone?.() === true) {
      return { free: Math.max(free, this.#lacking(reserved + limited + admitting)), room: 0, ahead };
    }
    const room = ahead * 2 <= mayWait ? mayWait - ahead : 0;
    return { free, room, ahead };
  }

  /**
   * Returns how many messages to fetch to refill the prefetch buffer. Under load, refilling starts when the buffer is
   * half empty and stops when it is nearly full. Running tasks that were acknowledged early do not count. Celery:
   * QoS.can_consume.
   */
  #lacking(waiting: number): number {
    const most = Math.min(MAX_AHEAD, this.prefetchCount || MAX_AHEAD);
    const lacking = most - waiting - this.#late;
    if (lacking * 2 >= most || performance.now() - this.#reservedAt > QUIET_MS) this.#isFilling = true;
    else if (lacking * 8 <= most) this.#isFilling = false;
    return this.#isFilling ? lacking : 0;
  }

  /**
   * Fills free slots and notifies the fetcher. Call it when the pool size or another input of `demand()` has changed.
   */
  poolChanged(): void {
    this.#fill();
    this.#options.changed();
  }

  /** Settles a running task with this outcome and frees its slot. The handler's own outcome is ignored. */
  async giveUp(request: Request, outcome: Outcome): Promise<void> {
    if (this.#abandoned || !endRun(request)) return;
    const { failed } = this.#options;
    request.overrun = request.handlerEnded;
    this.#leaveSlot();
    try {
      await this.#settle(request, outcome);
    } catch (error) {
      failed(request, error);
    } finally {
      this.#unsettled -= 1;
      this.#done(request);
      this.#freed();
    }
  }

  /**
   * Stops starting tasks, and resolves when the running ones are settled. Waiting requests stay in `state.reserved`.
   */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#options.trials.stop();
    if (this.#running === 0 && this.#unsettled === 0) return;
    await new Promise<void>((resolve) => this.#idle.push(resolve));
  }

  /**
   * Stops without settling the running tasks. The caller requeues their messages, unless they were acknowledged early.
   */
  abandon(): void {
    this.#stopped = true;
    this.#abandoned = true;
  }

  #fill(): void {
    const { pool, isAwaited } = this.#options;
    while (!this.#stopped && this.#running < pool.capacity && this.#unsettled < MAX_UNSETTLED) {
      if (this.#isTurnOfAwaited && this.#running + 1 >= pool.capacity && isAwaited?.() === true) return;
      const request = this.#next();
      if (request === undefined) return;
      this.#isTurnOfAwaited = request.delivery.slot === null;
      this.#running += 1;
      this.#options.state.starting.add(request);
      void this.#process(request);
    }
  }

  /** Removes and returns the next reserved request, unless crash isolation prevents it from starting. */
  #next(): Request | undefined {
    const { state, trials } = this.#options;
    const next = state.reserved[0];
    if (next === undefined) return undefined;
    if ((next.crashes !== null || trials.isWatching) && !trials.mayBegin(next, this.#running)) return undefined;
    state.unreserveFirst();
    return next;
  }

  /**
   * Accepts, runs and settles a request that has a slot. Never rejects.
   *
   * This is deliberately one function with few promises. Each promise costs about a microsecond on the hot path,
   * because the task's async context must be tracked across every await.
   */
  async #process(request: Request): Promise<void> {
    const { state, road, started, pool, failed, trials } = this.#options;
    let hasSlot = true;
    let isGivenUp = false;
    let isLate = false;
    try {
      if (request.crashes !== null) await trials.noted(request);
      const accepted = road().acceptance.accept(request);
      if (!(typeof accepted === 'boolean' ? accepted : await accepted)) return;
      const turn = pool.turn?.();
      if (turn !== undefined) await turn;
      // A cold shutdown requeues the message. `request.acknowledging` is still set, so the shutdown also undoes an
      // early ack.
      if (this.#isAbandoned()) return;
      if (turn !== undefined) request.startedAt = Date.now() / 1000;
      started(request);
      request.isRunning = true;
      request.acknowledging = null;
      isLate = !request.isAcknowledged;
      if (isLate) this.#late += 1;
      const { signum } = request;
      // Do not run a task that was terminated while it was being accepted.
      const outcome: Outcome =
        signum === null ? await pool.run(request) : { kind: 'revoked', reason: 'terminated', signum };
      // Stop counting this task now, so that the next message is fetched while the result is being stored.
      if (isLate) this.#late -= 1;
      isLate = false;
      isGivenUp = !endRun(request);
      if (isGivenUp) return;
      if (outcome.kind === 'timeout') request.overrun = request.handlerEnded;
      // A task with hooks or signal receivers keeps its slot while they run, so that they do not overlap with the next
      // task in the `solo` pool.
      if (!hasEnd(request.type.definition)) {
        hasSlot = false;
        this.#leaveSlot();
      }
      if (this.#isAbandoned()) return;
      await this.#settle(request, outcome);
    } catch (error) {
      // Errors are expected after a cold shutdown, because the message has already been requeued.
      if (!this.#isAbandoned()) failed(request, error);
    } finally {
      state.starting.delete(request);
      if (isLate) this.#late -= 1;
      pool.release(request);
      if (!isGivenUp) {
        if (hasSlot) this.#running -= 1;
        else this.#unsettled -= 1;
        this.#done(request);
        this.#freed();
      }
    }
  }

  #settle(request: Request, given: Outcome): Promise<void> {
    const { observer, road, state } = this.#options;
    const outcome = outcomeThatCounts(request, given, state);
    observer?.ended(request, outcome);
    return road().settlement.settle(request, outcome);
  }

  /** Frees the slot, so that the next task can start while this one is being settled. */
  #leaveSlot(): void {
    this.#running -= 1;
    this.#unsettled += 1;
    this.#freed();
  }

  /** This is a method so that TypeScript does not narrow the field's type across an await. */
  #isAbandoned(): boolean {
    return this.#abandoned;
  }

  #done(request: Request): void {
    const { road, state, trials } = this.#options;
    if (request.crashes !== null) trials.ended(request);
    road().keepers.left(request);
    state.active.delete(request);
  }

  #freed(): void {
    this.#fill();
    this.#options.changed();
    if (this.#running === 0 && this.#unsettled === 0) {
      const waiting = this.#idle;
      this.#idle = [];
      for (const resolve of waiting) resolve();
    }
  }
}

/** Marks the request as no longer running. Returns false if it was already marked. */
function endRun(request: Request): boolean {
  const wasRunning = request.isRunning;
  request.isRunning = false;
  return wasRunning;
}
