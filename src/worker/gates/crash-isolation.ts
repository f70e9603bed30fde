/**
 * Identifies the task that crashes workers. Every task that a worker held when it died is a suspect. Each suspect gets
 * an isolation run, which is recorded in the worker's member record (broker/leases/crash-suspects.ts). If the worker
 * dies during that run, the crash is attributed to the suspect.
 *
 * 1. When a suspect is next, no task starts until the running tasks finish or the isolation time elapses.
 * 2. The isolation run is recorded in Redis, and the suspect starts.
 * 3. When the suspect finishes or its isolation time elapses, the record is removed and other tasks start again.
 *
 * The suspects of one crash share a time budget for blocking other tasks. The budget is short at first, because most
 * faulty tasks crash immediately and nearly all suspects are innocent. It grows with each further crash, which has
 * fewer suspects.
 */
import type { Trial } from '../../broker/leases/crash-suspects.ts';
import type { Logger } from '../../log.ts';
import type { Clock } from '../../util/async/clock.ts';
import type { Request } from '../request/request.ts';
import { kills } from '../settling/poison.ts';

export interface TrialsOptions {
  /** The `celeriac_max_crashes` setting. 0 disables crash isolation. */
  readonly maxCrashes: number;
  /** True if each task runs in its own process or thread, so that a crash already identifies the task. */
  readonly isolates: boolean;
  /** Returns true if the task uses late acknowledgement. Only such tasks are redelivered after a crash. */
  readonly acksLate: (request: Request) => boolean;
  /** Returns the requests that are running or about to start. */
  readonly begun: () => readonly Request[];
  /** Writes the isolation run to this worker's member record in Redis. Null removes it. */
  readonly note: (trial: Trial | null) => Promise<void>;
  /** Requeues all reserved requests except the given one, so that other workers can run them. */
  readonly leaveWaiting: (but: Request | undefined) => void;
  /** Called when other tasks may be able to start again. */
  readonly changed: () => void;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** Isolation time shared by all suspects after a first crash. It is multiplied by GROWTH for each further crash. */
const FIRST_MS = 10_000;
const GROWTH = 5;
const LONGEST_MS = 300_000;
/** Requests that an isolation run blocks for longer than this are requeued for other workers. */
const PATIENCE_MS = 1000;

export class Trials {
  /** True if `mayBegin` must be called for every task, not only for crash suspects. */
  isWatching = false;
  /** True while the worker should not fetch messages, because they could not start. */
  isClosed = false;
  readonly #options: TrialsOptions;
  /** The time at which other tasks were last blocked from starting. */
  #quietSince = 0;
  #tried: Request | undefined;
  #noted: Promise<void> = Promise.resolve();
  /** True once the suspect's isolation time has elapsed. The next request then ends the isolation run. */
  #isOverdue = false;
  #isEnding = false;
  #isStopped = false;
  #noTimer: (() => void) | undefined;
  #noPatience: (() => void) | undefined;

  constructor(options: TrialsOptions) {
    this.#options = options;
  }

  /**
   * Returns true if the next request may start now. Otherwise `changed` is called when the caller should check again.
   */
  mayBegin(request: Request, running: number): boolean {
    if (this.#tried !== undefined) {
      if (this.#isOverdue) void this.#end();
      return false;
    }
    const { clock } = this.#options;
    const ms = this.#timeOf(request);
    if (ms === 0) {
      this.#open();
      this.isWatching = false;
      return true;
    }
    if (!this.isWatching) this.#quietSince = clock.now();
    this.isWatching = true;
    const left = this.#quietSince + ms - clock.now();
    if (running > 0 && left > 0) {
      // This method is called again whenever a running task finishes, which must not restart the REQUEUE_AFTER_MS
      // timer.
      if (!this.isClosed) this.#close(request);
      this.#wakeAfter(left, () => this.#options.changed());
      return false;
    }
    this.#begin(request, running === 0, ms);
    return true;
  }

  /** Resolves when the request may run. A suspect must wait until its isolation run is recorded in Redis. */
  async noted(request: Request): Promise<void> {
    if (request === this.#tried) await this.#noted;
  }

  /** Called when the worker is done with a request. Ends the isolation run if the request was the suspect. */
  ended(request: Request): void {
    if (request === this.#tried) void this.#end();
  }

  /**
   * Called on shutdown. Cancels the timers and records no further isolation runs, so that no task is blamed if the
   * process is killed.
   */
  stop(): void {
    this.#isStopped = true;
    this.#noTimer?.();
    this.#noPatience?.();
  }

  /**
   * Returns the task's isolation time in milliseconds, or 0 if it is not a suspect. It bounds both the wait for running
   * tasks and how long new tasks are blocked.
   */
  #timeOf(request: Request): number {
    const { maxCrashes, isolates, acksLate } = this.#options;
    const { crashes } = request;
    if (crashes === null || maxCrashes === 0 || kills(crashes, maxCrashes) || !acksLate(request)) return 0;
    if (crashes.among === 0 && (isolates || crashes.alone.length === 0)) return 0;
    return Math.min(LONGEST_MS, FIRST_MS * GROWTH ** Math.max(0, crashes.among - 1)) / crashes.suspects;
  }

  #begin(request: Request, isAlone: boolean, ms: number): void {
    const { clock, logger } = this.#options;
    const { name, id, logFields } = request;
    this.#tried = request;
    this.#isOverdue = false;
    this.#quietSince = clock.now();
    this.#close(undefined);
    logger.info(`Task ${name}[${id}] was held by a worker that died, so it starts in isolation`, logFields);
    this.#noted = this.#noteStart(request, isAlone, ms);
  }

  async #noteStart(request: Request, isAlone: boolean, ms: number): Promise<void> {
    const { delivery } = request;
    // The message's field name in `unacked` is final only after it has been claimed from the inbox.
    if (delivery.isArriving) await delivery.whenHeld();
    const others = isAlone ? [] : this.#options.begun().filter((other) => other !== request);
    await this.#note({ running: [request, ...others].map((each) => each.delivery.field), isAlone });
    this.#wakeAfter(ms, () => {
      this.#isOverdue = true;
      this.#open();
      this.#options.changed();
    });
  }

  async #end(): Promise<void> {
    if (this.#isEnding) return;
    this.#isEnding = true;
    await this.#noted;
    this.#noTimer?.();
    // Remove the record before another task starts. Otherwise the suspect would be blamed if that task crashed the
    // worker.
    await this.#note(null);
    this.#isEnding = false;
    this.#tried = undefined;
    this.#open();
    this.#options.changed();
  }

  async #note(trial: Trial | null): Promise<void> {
    if (this.#isStopped) return;
    try {
      await this.#options.note(trial);
    } catch (error) {
      this.#options.logger.warn('Could not record the isolation run, so a crash would not count against the task', {
        error,
      });
    }
  }

  /** Blocks new tasks from starting. After REQUEUE_AFTER_MS, requeues the waiting requests for other workers. */
  #close(next: Request | undefined): void {
    this.isClosed = true;
    this.#noPatience?.();
    this.#noPatience = this.#after(PATIENCE_MS, () => {
      this.#options.leaveWaiting(next);
      // Repeat, because messages that were already being fetched may still arrive.
      this.#close(next);
    });
  }

  #open(): void {
    this.isClosed = false;
    this.#noPatience?.();
    this.#noPatience = undefined;
  }

  #wakeAfter(ms: number, run: () => void): void {
    this.#noTimer?.();
    this.#noTimer = this.#after(ms, run);
  }

  #after(ms: number, run: () => void): (() => void) | undefined {
    return this.#isStopped ? undefined : this.#options.clock.after(ms, run);
  }
}
