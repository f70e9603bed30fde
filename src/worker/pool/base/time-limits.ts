/**
 * Timers for a task's soft and hard time limits, which can be changed while the task runs. Counterpart: the timeouts of
 * celery/worker/request.py and of billiard's TimeoutHandler, 5.6.3.
 */
import type { Clock } from '../../../util/async/clock.ts';
import type { Request } from '../../request/request.ts';
import type { TimeLimits } from './pool.ts';

/**
 * Returns a request's time limits. Limits in the message take precedence; if they are missing or 0, the task's own
 * apply. Counterpart: Celery's Request.execute_using_pool.
 */
export function timeLimitsOf({ type, headers }: Request): TimeLimits {
  return {
    hard: headers.timelimit.hard || type.timeLimit || null,
    soft: headers.timelimit.soft || type.softTimeLimit || null,
  };
}

/** Returns how long the request has been running in milliseconds, or 0 if it has not started. */
export function elapsedMsOf({ startedAt }: Request): number {
  return startedAt === null ? 0 : Math.max(0, Date.now() - startedAt * 1000);
}

export interface LimitHandlers {
  readonly soft: (seconds: number) => void;
  readonly hard: (seconds: number) => void;
}

export class LimitTimers {
  readonly #clock: Clock;
  readonly #handlers: LimitHandlers;
  readonly #startedAt: number;
  #soft: { readonly seconds: number; readonly dueAt: number; readonly cancel: () => void } | undefined;
  #cancelHard: (() => void) | undefined;

  /** @param elapsedMs - how long the task has already been running, if limits are added after its start. */
  constructor(clock: Clock, handlers: LimitHandlers, elapsedMs = 0) {
    this.#clock = clock;
    this.#handlers = handlers;
    this.#startedAt = clock.now() - elapsedMs;
  }

  /**
   * Sets or replaces the limits. They count from the start of the run, so a limit that has already elapsed triggers
   * immediately.
   */
  set({ soft, hard }: TimeLimits): void {
    this.clear();
    if (soft !== null) {
      const dueAt = this.#startedAt + soft * 1000;
      const cancel = this.#at(dueAt, () => {
        this.#soft = undefined;
        this.#handlers.soft(soft);
      });
      this.#soft = { seconds: soft, dueAt, cancel };
    }
    if (hard !== null) this.#setHard(hard, this.#startedAt);
  }

  /** Counts a hard limit anew once `pause` has settled, unless the limits are set or cleared before. */
  restartHardLimit(seconds: number, pause: Promise<unknown>): void {
    const waiting = (): void => undefined;
    this.#cancelHard = waiting;
    void Promise.allSettled([pause]).then(() => {
      if (this.#cancelHard === waiting) this.#setHard(seconds, this.#clock.now());
    });
  }

  /**
   * Triggers the soft limit if it is overdue. This is needed because a CPU-bound task prevents the timer from firing.
   */
  checkSoftLimit(): void {
    const soft = this.#soft;
    if (soft === undefined || this.#clock.now() < soft.dueAt) return;
    soft.cancel();
    this.#soft = undefined;
    this.#handlers.soft(soft.seconds);
  }

  clear(): void {
    this.#soft?.cancel();
    this.#cancelHard?.();
    this.#soft = undefined;
    this.#cancelHard = undefined;
  }

  #setHard(seconds: number, from: number): void {
    this.#cancelHard = this.#at(from + seconds * 1000, () => {
      this.clear();
      this.#handlers.hard(seconds);
    });
  }

  #at(dueAt: number, run: () => void): () => void {
    return this.#clock.after(Math.max(0, dueAt - this.#clock.now()), run);
  }
}
