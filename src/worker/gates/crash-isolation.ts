/**
 * Identifies the task that crashes workers. Every unacknowledged task that a worker had when it died is a "suspect".
 * Each suspect gets an "isolation run", with no other task starting beside it. That run is recorded in Redis
 * (broker/leases/crash-suspects.ts), so if the worker dies during it, the crash is attributed to the suspect.
 *
 *   state      meaning                                    event                                     next
 *   idle       no suspect is next or runs                 a suspect is next, and tasks run          draining
 *                                                         a suspect is next, and no task runs       isolating
 *   draining*  a suspect waits for the running tasks      no task runs any longer                   isolating
 *                                                         the isolation time elapses                watching
 *                                                         another task is next instead              idle
 *   isolating* the run is recorded, and the suspect runs  the suspect ends                          ending
 *                                                         the isolation time elapses                overdue
 *   overdue    the suspect runs on, still recorded        the suspect ends, or another task is next ending
 *   ending*    the record is being removed                Redis has replied                         watching
 *   watching   like idle, but the time for which tasks    a suspect is next, with time left to wait draining
 *              were blocked counts for the next suspect   a suspect is next, otherwise              isolating
 *                                                         another task is next                      idle
 *   (* the worker fetches no messages)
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
  /** Returns the requests that are running or about to start. */
  readonly activeRequests: () => readonly Request[];
  /**
   * Records in Redis which task is running in isolation, so that a crash of this worker is blamed on it. Null removes
   * the record.
   */
  readonly recordRun: (isolationRun: IsolationRun | null) => Promise<void>;
  /** Requeues all reserved requests except the given one, so that other workers can run them. */
  readonly requeueWaiting: (except: Request | undefined) => void;
  /** Returns true while a suspected message is decoded (../consumer/decode-guard.ts). No task starts meanwhile. */
  readonly isDecoding?: () => boolean;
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

type State =
  | { readonly name: 'idle' | 'draining' | 'watching' }
  | { readonly name: 'isolating' | 'overdue' | 'ending'; readonly suspect: Request };

export class CrashIsolation {
  readonly #options: CrashIsolationOptions;
  #state: State = { name: 'idle' };
  /** The time at which other tasks were last blocked from starting. */
  #blockedSince = 0;
  #recorded: Promise<void> = Promise.resolve();
  #isStopped = false;
  #cancelTimer: (() => void) | undefined;
  #cancelRequeueTimer: (() => void) | undefined;

  constructor(options: CrashIsolationOptions) {
    this.#options = options;
  }

  /** True if every task, not only a suspect, must ask `mayBegin` before it starts. */
  get isWatching(): boolean {
    return this.#state.name !== 'idle' || this.#isDecoding;
  }

  /** True while the worker fetches no messages, so that one task can run alone. */
  get isBlocking(): boolean {
    const { name } = this.#state;
    return name === 'draining' || name === 'isolating' || name === 'ending' || this.#isDecoding;
  }

  get isIsolating(): boolean {
    return this.#state.name === 'isolating';
  }

  get #isDecoding(): boolean {
    return this.#options.isDecoding?.() === true;
  }

  get #suspect(): Request | undefined {
    return 'suspect' in this.#state ? this.#state.suspect : undefined;
  }

  /**
   * Returns true if the next request may start now. Otherwise `changed` is called when the caller should check again.
   */
  mayBegin(request: Request, running: number): boolean {
    const state = this.#state;
    if (this.#isDecoding) return false;
    if ('suspect' in state) {
      if (state.name === 'overdue') void this.#end(state.suspect);
      return false;
    }
    const { clock } = this.#options;
    const ms = this.#isolationMs(request);
    if (ms === 0) {
      this.#enter({ name: 'idle' });
      return true;
    }
    if (state.name === 'idle') this.#blockedSince = clock.now();
    const remainingMs = this.#blockedSince + ms - clock.now();
    if (running === 0 || remainingMs <= 0) {
      this.#begin(request, running === 0, ms);
      return true;
    }
    // This runs again after every finished task. Entering the state again would keep resetting the requeue timer.
    if (state.name !== 'draining') {
      this.#enter({ name: 'draining' });
      this.#requeueSoon(request);
    }
    this.#enterAfter(remainingMs, { name: 'watching' });
    return false;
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
    if (request === this.#suspect && this.#state.name !== 'ending') void this.#end(request);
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
    const { maxCrashes, isolates } = this.#options;
    const { crashes } = request;
    if (crashes === null || maxCrashes === 0 || exceedsCrashLimit(crashes, maxCrashes) || !request.acksLate) return 0;
    if (crashes.among === 0 && (isolates || crashes.alone.length === 0)) return 0;
    return Math.min(MAX_BUDGET_MS, INITIAL_BUDGET_MS * GROWTH ** Math.max(0, crashes.among - 1)) / crashes.suspects;
  }

  #begin(request: Request, isAlone: boolean, ms: number): void {
    const { clock, logger } = this.#options;
    const { name, id, logFields } = request;
    this.#enter({ name: 'isolating', suspect: request });
    this.#blockedSince = clock.now();
    this.#requeueSoon(undefined);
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
    if (this.#state.name === 'isolating') this.#enterAfter(ms, { name: 'overdue', suspect: request });
  }

  async #end(suspect: Request): Promise<void> {
    this.#enter({ name: 'ending', suspect });
    this.#requeueSoon(undefined);
    await this.#recorded;
    // Redis still says that the suspected task is running alone. Delete that record before any other task starts.
    // Otherwise, if the other task crashed the worker, the suspected one would be blamed.
    await this.#record(null);
    this.#enter({ name: 'watching' });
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

  /** Changes the state, and cancels the timers of the previous one. */
  #enter(state: State): void {
    this.#state = state;
    this.#cancelTimer?.();
    this.#cancelRequeueTimer?.();
  }

  #enterAfter(ms: number, state: State): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#after(ms, () => {
      this.#enter(state);
      this.#options.changed();
    });
  }

  /** After REQUEUE_AFTER_MS, requeues the waiting requests except `next`, so that other workers can run them. */
  #requeueSoon(next: Request | undefined): void {
    this.#cancelRequeueTimer = this.#after(REQUEUE_AFTER_MS, () => {
      // Set the timer again. A fetch that was already in progress may still deliver messages, and those must be
      // requeued too.
      this.#requeueSoon(next);
      this.#options.requeueWaiting(next);
    });
  }

  #after(ms: number, run: () => void): (() => void) | undefined {
    return this.#isStopped ? undefined : this.#options.clock.after(ms, run);
  }
}
