/**
 * Identifies the task that crashes workers. Every unacknowledged task that a worker had when it died is a "suspect".
 * Each suspect gets an "isolation run", with no other task starting beside it. That run is recorded in Redis
 * (broker/leases/crash-suspects.ts), so if the worker dies during it, the crash is attributed to the suspect.
 *
 * 1. When a suspect is next, no task starts until the running tasks finish or the isolation time elapses.
 * 2. The isolation run is recorded in Redis, and the suspect starts.
 * 3. When the suspect finishes or its isolation time elapses, the record is removed and other tasks start again.
 *
 * The suspects of one crash share a time budget for blocking other tasks. The budget is short at first, because most
 * faulty tasks crash immediately and nearly all suspects are innocent. It grows with each further crash, which has
 * fewer suspects.
 */
import type { IsolationRun } from '../../broker/leases/crash-suspects.ts';
import type { Logger } from '../../log.ts';
import type { Clock } from '../../util/async/clock.ts';
import type { Request } from '../request/request.ts';
import { exceedsCrashLimit } from '../settling/poison.ts';

export interface CrashIsolationOptions {
  /** The `celeriac_max_crashes` setting. 0 disables crash isolation. */
  readonly maxCrashes: number;
  /** True if each task runs in its own process or thread, so that a crash already identifies the task. */
  readonly isolates: boolean;
  /** Returns true if the task uses late acknowledgement. Only such tasks are redelivered after a crash. */
  readonly acksLate: (request: Request) => boolean;
  /** Returns the requests that are running or about to start. */
  readonly activeRequests: () => readonly Request[];
  /**
   * Records in Redis which task is running in isolation, so that a crash of this worker is blamed on it. Null removes
   * the record.
   */
  readonly recordRun: (isolationRun: IsolationRun | null) => Promise<void>;
  /** Requeues all reserved requests except the given one, so that other workers can run them. */
  readonly requeueWaiting: (except: Request | undefined) => void;
  /** Called when other tasks may be able to start again. */
  readonly changed: () => void;
  readonly logger: Logger;
  readonly clock: Clock;
}

/**
 * After a crash, each task of the dead worker runs alone for a while. This is the total time for all of them after a
 * first crash. It is multiplied by GROWTH for each further crash.
 */
const INITIAL_BUDGET_MS = 10_000;
const GROWTH = 5;
const MAX_BUDGET_MS = 300_000;
/** Prefetched requests that wait longer than this for a task that must run alone are requeued for other workers. */
const REQUEUE_AFTER_MS = 1000;

export class CrashIsolation {
  /**
   * True while a task that may have crashed a worker is waiting or running. Every task must then ask `mayBegin` before
   * it starts.
   */
  isWatching = false;
  /**
   * True while other tasks are kept from starting so that one task can run alone. The worker then fetches no messages.
   */
  isBlocking = false;
  readonly #options: CrashIsolationOptions;
  /** The time at which other tasks were last blocked from starting. */
  #blockedSince = 0;
  #suspect: Request | undefined;
  #recorded: Promise<void> = Promise.resolve();
  /**
   * True once the isolated task has run alone for its full time. The next request that wants to start then ends the
   * isolation.
   */
  #isOverdue = false;
  #isEnding = false;
  #isStopped = false;
  #cancelTimer: (() => void) | undefined;
  #cancelRequeueTimer: (() => void) | undefined;

  constructor(options: CrashIsolationOptions) {
    this.#options = options;
  }

  /**
   * Returns true if the next request may start now. Otherwise `changed` is called when the caller should check again.
   */
  mayBegin(request: Request, running: number): boolean {
    if (this.#suspect !== undefined) {
      if (this.#isOverdue) void this.#end();
      return false;
    }
    const { clock } = this.#options;
    const ms = this.#isolationMs(request);
    if (ms === 0) {
      this.#unblock();
      this.isWatching = false;
      return true;
    }
    if (!this.isWatching) this.#blockedSince = clock.now();
    this.isWatching = true;
    const remainingMs = this.#blockedSince + ms - clock.now();
    if (running > 0 && remainingMs > 0) {
      // This task must run alone, so keep others from starting until the running ones finish. Call `#block` only once:
      // it starts the timer that requeues the waiting tasks, and this code runs again after every finished task, which
      // would keep resetting that timer.
      if (!this.isBlocking) this.#block(request);
      this.#wakeAfter(remainingMs, () => this.#options.changed());
      return false;
    }
    this.#begin(request, running === 0, ms);
    return true;
  }

  /**
   * Resolves when the request may run. A task that runs in isolation must wait until that is recorded in Redis, so that
   * a crash can be blamed on it.
   */
  async whenRecorded(request: Request): Promise<void> {
    if (request === this.#suspect) await this.#recorded;
  }

  /** Called when the worker is done with a request. If it was running in isolation, other tasks may start again. */
  ended(request: Request): void {
    if (request === this.#suspect) void this.#end();
  }

  /**
   * Called on shutdown. Cancels the timers and records no further isolation runs, so that no task is blamed if the
   * process is killed.
   */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#cancelRequeueTimer?.();
  }

  /**
   * Returns how long the task must run alone because it may have crashed a worker, in milliseconds, or 0 if it need
   * not. The same duration also bounds the wait for running tasks to finish first.
   */
  #isolationMs(request: Request): number {
    const { maxCrashes, isolates, acksLate } = this.#options;
    const { crashes } = request;
    if (crashes === null || maxCrashes === 0 || exceedsCrashLimit(crashes, maxCrashes) || !acksLate(request)) return 0;
    if (crashes.among === 0 && (isolates || crashes.alone.length === 0)) return 0;
    return Math.min(MAX_BUDGET_MS, INITIAL_BUDGET_MS * GROWTH ** Math.max(0, crashes.among - 1)) / crashes.suspects;
  }

  #begin(request: Request, isAlone: boolean, ms: number): void {
    const { clock, logger } = this.#options;
    const { name, id, logFields } = request;
    this.#suspect = request;
    this.#isOverdue = false;
    this.#blockedSince = clock.now();
    this.#block(undefined);
    logger.info(`Task ${name}[${id}] was held by a worker that died, so it starts in isolation`, logFields);
    this.#recorded = this.#recordStart(request, isAlone, ms);
  }

  async #recordStart(request: Request, isAlone: boolean, ms: number): Promise<void> {
    const { delivery } = request;
    // Redis is about to be told which task runs alone, identified by its field in `unacked`. A message that has just
    // arrived through a blocking pop (`isArriving`) is not in `unacked` yet and may get a different field there, so
    // wait until it is stored.
    if (delivery.isArriving) await delivery.whenHeld();
    const others = isAlone ? [] : this.#options.activeRequests().filter((other) => other !== request);
    await this.#record({ running: [request, ...others].map((each) => each.delivery.field), isAlone });
    this.#wakeAfter(ms, () => {
      this.#isOverdue = true;
      this.#unblock();
      this.#options.changed();
    });
  }

  async #end(): Promise<void> {
    if (this.#isEnding) return;
    this.#isEnding = true;
    await this.#recorded;
    this.#cancelTimer?.();
    // Redis still says that the suspected task is running alone. Delete that record before any other task starts.
    // Otherwise, if the other task crashed the worker, the suspected one would be blamed.
    await this.#record(null);
    this.#isEnding = false;
    this.#suspect = undefined;
    this.#unblock();
    this.#options.changed();
  }

  async #record(isolationRun: IsolationRun | null): Promise<void> {
    if (this.#isStopped) return;
    try {
      await this.#options.recordRun(isolationRun);
    } catch (error) {
      this.#options.logger.warn('Could not record the isolation run, so a crash would not count against the task', {
        error,
      });
    }
  }

  /** Blocks new tasks from starting. After REQUEUE_AFTER_MS, requeues the waiting requests for other workers. */
  #block(next: Request | undefined): void {
    this.isBlocking = true;
    this.#cancelRequeueTimer?.();
    this.#cancelRequeueTimer = this.#after(REQUEUE_AFTER_MS, () => {
      this.#options.requeueWaiting(next);
      // Set the timer again. A fetch that was already in progress may still deliver messages, and those must be
      // requeued too.
      this.#block(next);
    });
  }

  #unblock(): void {
    this.isBlocking = false;
    this.#cancelRequeueTimer?.();
    this.#cancelRequeueTimer = undefined;
  }

  #wakeAfter(ms: number, run: () => void): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#after(ms, run);
  }

  #after(ms: number, run: () => void): (() => void) | undefined {
    return this.#isStopped ? undefined : this.#options.clock.after(ms, run);
  }
}
