/**
 * Finds the task that kills workers. Every task that a worker held at its death is a suspect. Each suspect starts while no other
 * task starts, and the worker's member record names it (broker/leases/crash-suspects.ts). If the worker dies then, that task is to blame.
 *
 *   a suspect is next -> no other task starts until the running ones have ended, or its time has passed
 *                     -> noted in Redis -> runs -> it ends, or its time passes -> the note is removed -> other tasks start
 *
 * The suspects of one death share the time for which they may hold up other tasks. That time is short at first, because most
 * killers kill at once and nearly all suspects are innocent. It grows with each further death, which has fewer suspects.
 */
import type { Trial } from '../../broker/leases/crash-suspects.ts';
import type { Logger } from '../../log.ts';
import type { Clock } from '../../util/async/clock.ts';
import type { Request } from '../request/request.ts';
import { kills } from '../settling/poison.ts';

export interface TrialsOptions {
  /** `celeriac_max_crashes`; 0: nobody is suspected. */
  readonly maxCrashes: number;
  /** Whether each task has its own process or thread, whose death shows which task killed it. */
  readonly isolates: boolean;
  /** Only a task that acknowledges late comes back after a death. */
  readonly acksLate: (request: Request) => boolean;
  /** The requests that run or are about to. */
  readonly begun: () => readonly Request[];
  /** Writes the trial into the member record; null removes it. */
  readonly note: (trial: Trial | null) => Promise<void>;
  /** Returns the reserved requests to their queues for other workers, except this one. */
  readonly leaveWaiting: (but: Request | undefined) => void;
  /** Other tasks may be able to start now. */
  readonly changed: () => void;
  readonly logger: Logger;
  readonly clock: Clock;
}

/** The time for all suspects of a first death. It is GROWTH times as long with each further death. */
const FIRST_MS = 10_000;
const GROWTH = 5;
const LONGEST_MS = 300_000;
/** Requests that a trial holds up for longer are left to other workers. */
const PATIENCE_MS = 1000;

export class Trials {
  /** Whether `mayBegin` must be asked for tasks that are no suspects too. */
  isWatching = false;
  /** The worker should take no messages, because they could not start. */
  isClosed = false;
  readonly #options: TrialsOptions;
  /** When the last task started. */
  #quietSince = 0;
  #tried: Request | undefined;
  #noted: Promise<void> = Promise.resolve();
  /** The suspect has had its time, so the next request ends its trial. */
  #isOverdue = false;
  #isEnding = false;
  #isStopped = false;
  #noTimer: (() => void) | undefined;
  #noPatience: (() => void) | undefined;

  constructor(options: TrialsOptions) {
    this.#options = options;
  }

  /** Whether the next request may begin now. If not, `changed` is called when it is worth asking again. */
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
      // This is asked again whenever a running task ends, which must not restart the timer for PATIENCE_MS.
      if (!this.isClosed) this.#close(request);
      this.#wakeAfter(left, () => this.#options.changed());
      return false;
    }
    this.#begin(request, running === 0, ms);
    return true;
  }

  /** Resolves when the request may run. The suspect on trial must wait until Redis has the note. */
  async noted(request: Request): Promise<void> {
    if (request === this.#tried) await this.#noted;
  }

  /** The request has left the worker. */
  ended(request: Request): void {
    if (request === this.#tried) void this.#end();
  }

  /** The worker stops. No task is to blame for its death from now on. */
  stop(): void {
    this.#isStopped = true;
    this.#noTimer?.();
    this.#noPatience?.();
  }

  /** How long other tasks wait for this one, and it for them; 0 if it is no suspect. */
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
    logger.info(`Task ${name}[${id}] was there when a worker died, so no other begins beside it at first`, logFields);
    this.#noted = this.#noteStart(request, isAlone, ms);
  }

  async #noteStart(request: Request, isAlone: boolean, ms: number): Promise<void> {
    const { delivery } = request;
    // Only then is it sure under which name it is held.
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
    // The note goes before another task starts. If that one killed the worker, the suspect would be blamed.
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
      this.#options.logger.warn('Could not note which task is tried, so a crash would not count against it', {
        error,
      });
    }
  }

  /** Stops all starts, and after PATIENCE_MS leaves the waiting requests to other workers. */
  #close(next: Request | undefined): void {
    this.isClosed = true;
    this.#noPatience?.();
    this.#noPatience = this.#after(PATIENCE_MS, () => {
      this.#options.leaveWaiting(next);
      // More messages may have been on their way here.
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
