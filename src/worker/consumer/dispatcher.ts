/**
 * Gives reserved requests to free slots, in order, and tells the fetcher how many more messages the worker wants.
 *
 * A slot is free as soon as its handler has ended, before the result is stored. The number of unstored results is bounded, so
 * an unreachable backend stops the work instead of filling the memory.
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
  /** How many unacknowledged messages may be held for each slot; 0: no limit. */
  readonly prefetchMultiplier: number;
  /** Prefetching stops while the messages that wait for a slot have this many bytes. @defaultValue no limit */
  readonly prefetchBytes?: number;
  /** The slots that the prefetch count is based on, for a pool that may grow. */
  readonly mostSlots?: () => number;
  /** Whether no other worker consumes this worker's queues. @defaultValue false */
  readonly isAlone?: () => boolean;
  /** Requests that wait here for a rate limit and count against the prefetch. @defaultValue none */
  readonly limited?: () => number;
  /** Requests for which a gate is asking Redis. Each may need a slot in a moment. @defaultValue none */
  readonly admitting?: () => number;
  /** Whether prefetching is pointless, because a prefetched message would go into a line. @defaultValue no */
  readonly takesNoneAhead?: () => boolean;
  /** Whether a message in a line may be able to start. Lines get every second slot. @defaultValue no */
  readonly isAwaited?: () => boolean;
  /** Keeps other tasks from starting beside one that may have killed a worker. */
  readonly trials: Trials;
  /** The parts that follow the slot. They exist once the worker has opened its result backend. */
  readonly road: () => {
    readonly acceptance: Pick<Acceptance, 'accept'>;
    readonly settlement: Pick<Settlement, 'settle'>;
    readonly keepers: Pick<Keepers, 'left'>;
  };
  readonly observer?: TaskObserver | undefined;
  /** The handler starts now. */
  readonly started: (request: Request) => void;
  /** Reports an internal error. */
  readonly failed: (request: Request, error: unknown) => void;
  /** Demand has changed. */
  readonly changed: () => void;
}

/** No task starts while this many results are on their way to Redis. */
const MAX_UNSETTLED = 1000;
/** The most prefetched messages, also for a worker without a prefetch limit. */
const MAX_AHEAD = 10_000;
/** After this time without a new message the prefetch is topped up, even if only one is missing. */
const QUIET_MS = 500;

export class Dispatcher {
  readonly #options: DispatcherOptions;
  #running = 0;
  #unsettled = 0;
  /** The number of running tasks that acknowledge late. */
  #late = 0;
  #reservedAt = 0;
  #isFilling = true;
  /** The next slot is for a message from a line, if one can start. */
  #isTurnOfAwaited = false;
  #stopped = false;
  #abandoned = false;
  #idle: (() => void)[] = [];

  constructor(options: DispatcherOptions) {
    this.#options = options;
  }

  /** How many messages may be held beyond the slots. */
  get #ahead(): number {
    const { pool, prefetchMultiplier } = this.#options;
    if (prefetchMultiplier === 0) return MAX_AHEAD;
    return Math.min(MAX_AHEAD, Math.max(0, this.prefetchCount - pool.concurrency));
  }

  /** Differs from Celery, which only counts: 400 large messages, the prefetch of pool async, would fill a container. */
  get #isLaden(): boolean {
    const { state, prefetchBytes = Infinity } = this.#options;
    return state.reservedBytes >= prefetchBytes;
  }

  /** How many unacknowledged messages may be held; 0: no limit. Celery: prefetch_count. */
  get prefetchCount(): number {
    const { pool, prefetchMultiplier, mostSlots } = this.#options;
    return (mostSlots?.() ?? pool.concurrency) * prefetchMultiplier;
  }

  get running(): number {
    return this.#running;
  }

  /** Slots for messages from lines: the free slots that no reserved request needs, and every second one of the others. */
  get spare(): number {
    if (this.#stopped || this.#options.trials.isClosed) return 0;
    const free = Math.max(0, this.#options.pool.capacity - this.#running);
    return Math.max(free - this.#options.state.reserved.length, this.#isTurnOfAwaited ? Math.min(free, 1) : 0);
  }

  /** How many more requests may wait here once the free slots are taken. */
  get roomAhead(): number {
    if (this.#stopped || this.#ahead === 0 || this.#isLaden) return 0;
    return Math.max(
      0,
      (this.prefetchCount || MAX_AHEAD) - this.#late - this.#options.state.reserved.length - this.spare,
    );
  }

  reserve(request: Request): void {
    const { slot, isDue } = request.delivery;
    // A request with a place in a limit goes first, because other tasks wait for that place. Roomy limits are exempt.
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
   * How many messages the worker wants now. It prefetches only when half of its prefetch is used up, for fewer and larger takes.
   *
   * A worker that is alone wants its whole prefetch, as Celery's does, so that monitors can list and revoke waiting tasks. Beside
   * other workers it reports `room`, and the fetcher uses that only while the queue is long.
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
   * How many more messages may be held. Under load this is 0 until half are missing, and again when nearly all are there. A running
   * task that was acknowledged early does not count. Celery: QoS.can_consume.
   */
  #lacking(waiting: number): number {
    const most = Math.min(MAX_AHEAD, this.prefetchCount || MAX_AHEAD);
    const lacking = most - waiting - this.#late;
    if (lacking * 2 >= most || performance.now() - this.#reservedAt > QUIET_MS) this.#isFilling = true;
    else if (lacking * 8 <= most) this.#isFilling = false;
    return this.#isFilling ? lacking : 0;
  }

  /** Fills free slots and reports the demand, after the pool's size or anything else that they depend on has changed. */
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

  /** Starts no more tasks, and resolves when the running ones are settled. Waiting requests stay in `state.reserved`. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#options.trials.stop();
    if (this.#running === 0 && this.#unsettled === 0) return;
    await new Promise<void>((resolve) => this.#idle.push(resolve));
  }

  /** Running tasks will not be settled. Their messages are put back, or were acknowledged early. */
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

  /** The next request, if it may begin. */
  #next(): Request | undefined {
    const { state, trials } = this.#options;
    const next = state.reserved[0];
    if (next === undefined) return undefined;
    if ((next.crashes !== null || trials.isWatching) && !trials.mayBegin(next, this.#running)) return undefined;
    state.unreserveFirst();
    return next;
  }

  /**
   * A request's way from its slot to its settlement. Never rejects. One function and few promises: on the hot path each
   * promise costs about a microsecond, since task code may ask for its context after any await.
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
      // The cold stop puts the message back. `acknowledging` tells it that an early ack must be undone.
      if (this.#isAbandoned()) return;
      if (turn !== undefined) request.startedAt = Date.now() / 1000;
      started(request);
      request.isRunning = true;
      request.acknowledging = null;
      isLate = !request.isAcknowledged;
      if (isLate) this.#late += 1;
      const { signum } = request;
      // A task that was terminated while it was being accepted does not run.
      const outcome: Outcome =
        signum === null ? await pool.run(request) : { kind: 'revoked', reason: 'terminated', signum };
      // The next message is fetched while this result is on its way.
      if (isLate) this.#late -= 1;
      isLate = false;
      isGivenUp = !endRun(request);
      if (isGivenUp) return;
      if (outcome.kind === 'timeout') request.overrun = request.handlerEnded;
      // Hooks and signals run in the slot, so that in pool solo they do not overlap with the next task.
      if (!hasEnd(request.type.definition)) {
        hasSlot = false;
        this.#leaveSlot();
      }
      if (this.#isAbandoned()) return;
      await this.#settle(request, outcome);
    } catch (error) {
      // After a cold stop an error is expected, because the message was put back.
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

  /** The next task can start while this one is being settled. */
  #leaveSlot(): void {
    this.#running -= 1;
    this.#unsettled += 1;
    this.#freed();
  }

  /** A method, so that TypeScript does not narrow the field across an await. */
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

/** Returns false if the run was ended already. */
function endRun(request: Request): boolean {
  const wasRunning = request.isRunning;
  request.isRunning = false;
  return wasRunning;
}
